"""The command `cinderbank drill` and its report."""
