"""The PVC data and interfaces that backups and restores share."""
