"""Writes, commits and reads the data of one backup, including deduplication and patches."""
