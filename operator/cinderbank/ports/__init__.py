"""The interfaces to clouds, banks and jobs.

The operator's decisions depend on these protocols only. openstack/, bank/ and jobs/ implement them, and tests/fakes
in memory.
"""
