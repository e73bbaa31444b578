"""Encodes, compresses and encrypts the objects that docs/bank-format.md describes."""
