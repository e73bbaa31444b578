"""Backs up OpenStack Cinder volumes into an S3 bank, and restores them anywhere."""

import sys

from cinderbank import moved

sys.meta_path.insert(0, moved.Finder())
