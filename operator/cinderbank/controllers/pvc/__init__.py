"""Reconciles PVCs: the volume populator."""
