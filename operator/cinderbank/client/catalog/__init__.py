"""Lists backups for commands and the web UI, from a cluster or from a bank."""
