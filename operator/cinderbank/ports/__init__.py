"""The interfaces to clouds, banks and jobs.

The operator's decisions depend on these protocols only. openstack/, bank/ and jobs/ implement them, and tests/fakes
in memory.
"""

from typing import TYPE_CHECKING

from cinderbank import moved

if not TYPE_CHECKING:
    __getattr__ = moved.names_of(__name__)
