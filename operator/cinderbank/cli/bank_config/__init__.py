"""Resolves --bank to the configuration of a bank: from a file, a URL, a directory or a BackupBank."""
