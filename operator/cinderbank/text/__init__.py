"""Reads and writes text: times, durations, sizes, YAML documents and the files of users."""
