"""Backs up OpenStack Cinder volumes into a bank in S3 or in a directory, and restores them anywhere."""
