"""Serves a backup as a read-only disk, straight from its bank."""
