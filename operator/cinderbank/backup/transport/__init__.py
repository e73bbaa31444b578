"""The rules of each transport for a backup. registry.py lists the transports, and chooses one."""
