"""Stores backups in an object store: the format of a bank and its protocol (docs/adr/bank-format.md). This package
imports no SDK, and treats everything that it reads from a bank as untrusted."""
