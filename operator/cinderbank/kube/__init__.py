"""Access to the Kubernetes API: client, watches, work queue, leader election, status, Jobs, PVCs and hooks."""
