"""Backs up OpenStack Cinder volumes into an S3 bank, and restores them anywhere."""
