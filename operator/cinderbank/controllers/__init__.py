"""The reconcilers: each reads its objects, asks the rules what to do, does it, and writes the status."""
