"""Reads a backup without the credentials of its bank: a temporary Pod in the namespace mounts a restored copy."""
