"""Deletes backups, collects garbage, and repairs metadata."""
