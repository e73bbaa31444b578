"""Builds, updates and describes VolumeBackupPolicies."""
