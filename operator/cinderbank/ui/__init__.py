"""The web UI of `cinderbank ui`: its local server, and in page/ the files that the browser gets."""
