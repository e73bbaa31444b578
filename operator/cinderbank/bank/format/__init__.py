"""Encodes, compresses and encrypts the objects that docs/adr/bank-format.md describes."""
