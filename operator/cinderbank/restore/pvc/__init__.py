"""Gives a restored volume to a PVC: binds, reserves, swaps in place, or populates."""
