"""The ObjectStore interface, and helpers for any store. The implementations are in `cinderbank.stores`."""
