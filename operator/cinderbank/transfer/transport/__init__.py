"""How a job reads, writes and compares a volume with each transport. registry.py opens the right one."""
