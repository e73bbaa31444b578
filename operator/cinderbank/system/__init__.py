"""What a process has for itself: its clock and temporary files, its caches, and the checks of its connections."""
