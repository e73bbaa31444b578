"""Checks backups, their S3 Object Lock, and whether an object store is fit for a bank."""
