"""Finds PVCs, and plans rollbacks, undos and disaster recovery."""
