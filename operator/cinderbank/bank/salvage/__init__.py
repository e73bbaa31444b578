"""Recovers the data of backups whose metadata is lost."""
