"""Runs the backups and restores of a command, in a cluster or in this process."""
