"""Gives a restored volume to a PVC: by binding, reservation, rollback in place, or as a volume populator."""
