"""Reconciles VolumeBackups and VolumeRestores."""
