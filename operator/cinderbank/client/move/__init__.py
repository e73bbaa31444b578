"""Moves the PVCs of namespaces to another site. plan.py decides what is possible, and procedure.py does it."""
