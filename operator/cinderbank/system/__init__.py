"""What a process has for itself: its clock and temporary files, its caches, and the filter of its connections."""
