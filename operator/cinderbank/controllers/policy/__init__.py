"""Reconciles VolumeBackupPolicies. The decisions are in `cinderbank.policy`."""
