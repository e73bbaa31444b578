"""`cinderbank init`. Start with command.py; each other file prepares one part of the bank or its Secrets."""
