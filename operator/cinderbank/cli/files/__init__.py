"""`cinderbank files VERB`: lists and fetches single files of a backup. Each verb has a file."""
