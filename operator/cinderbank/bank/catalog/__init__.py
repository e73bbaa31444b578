"""Lists the backups of a bank, and selects the one that a name, a PVC or a time means."""
