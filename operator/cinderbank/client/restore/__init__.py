"""Plans and starts restores for the CLI and the web UI."""
