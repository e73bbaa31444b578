"""Drills on request: their objects, how a command runs them, and which old ones are kept."""
