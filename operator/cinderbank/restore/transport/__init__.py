"""The rules of each transport for a restore or a drill. registry.py lists the transports, and chooses one."""
