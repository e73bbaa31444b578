"""Backups and restores without Kubernetes: the same reconciliation, with state in files and jobs as child processes."""
