"""Backs up OpenStack Cinder volumes into a bank in S3 or in a directory, and restores them anywhere."""

import sys

from cinderbank.compat.import_hook import Finder

sys.meta_path.insert(0, Finder())
