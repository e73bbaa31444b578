"""Reads single files of a backup. libguestfs mounts the served disk in a small virtual machine.

So a kernel replays the journal, and what a tenant has written is parsed away from the bank's keys. docs/adr/0039-files.md.
"""
