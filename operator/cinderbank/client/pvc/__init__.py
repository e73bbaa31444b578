"""Finds PVCs, and builds the VolumeRestores for rollbacks, undos and disaster recovery."""
