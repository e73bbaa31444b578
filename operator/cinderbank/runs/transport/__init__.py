"""The transports by which a job reaches the data of a volume: Ceph, an attached device or a Glance image."""
