"""Stores backups in an object store: the format of a bank, and the protocol of its readers and writers.

This package imports no S3 SDK, no OpenStack and no Kubernetes: it needs an implementation of `bank.store.interface.ObjectStore`.
Everything that is read from a bank is untrusted until it has been validated. docs/bank-format.md describes the same
format in words and byte tables.
"""
