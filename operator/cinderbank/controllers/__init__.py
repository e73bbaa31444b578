"""The reconcilers: each reads its objects, performs the step that the rules decide, and writes the status."""
