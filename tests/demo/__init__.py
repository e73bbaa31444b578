"""`make demo`: backs up and restores one volume between two OpenStack sites, real or simulated (quick.py)."""
