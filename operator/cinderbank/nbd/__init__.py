"""Serves a backup as a read-only NBD disk, directly from its bank."""
