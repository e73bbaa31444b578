"""Completes the restores that earlier releases have started."""
