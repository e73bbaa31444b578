"""Prints tables and JSON safely: to a terminal, a pipe, or a stream that has been closed."""
