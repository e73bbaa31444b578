"""Lists backups and their histories for commands and the web UI, from a cluster or from a bank."""
