"""The API requests for PVCs and PersistentVolumes."""
