"""Imports a disk image, a block device or a stream as a backup."""
