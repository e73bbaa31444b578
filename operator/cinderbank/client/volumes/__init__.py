"""The list of volumes and PVCs with their verdicts, which the CLI and the web UI both show. Start with overview.py."""
