"""What the CLI and the web UI do for a user, with that user's permissions. Nothing here prints or parses options."""
