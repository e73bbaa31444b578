"""Reads and writes for VolumeStandbys. The rules are in the top-level package standby/; start with its state.py."""
