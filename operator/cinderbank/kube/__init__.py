"""Access to the Kubernetes API: client, watches, work queue, the inventory of our objects, Jobs, claims and hooks."""
