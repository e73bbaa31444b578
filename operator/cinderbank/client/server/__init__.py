"""Chooses the sets of servers, and plans and creates the servers that are restored from them."""
