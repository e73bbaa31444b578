"""The command `cinderbank move`, and its output."""
