"""Reads and writes the state of a bank: which backups and chunks exist, encryption keys, and damage reports."""
