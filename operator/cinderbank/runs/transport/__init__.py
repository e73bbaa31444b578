"""The transports by which a job reaches the data of a volume: an attached device or a Glance image."""
