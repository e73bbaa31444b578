"""Backups and restores without Kubernetes: the same ticks, with records in files and jobs as child processes."""
