"""The web page of `cinderbank ui`, and the local server behind it."""
