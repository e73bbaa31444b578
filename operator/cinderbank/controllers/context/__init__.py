"""The clients, caches and indexes that reconcilers share."""
