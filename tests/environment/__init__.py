"""The test environment: two real OpenStack sites, two real Kubernetes clusters and S3 servers on this machine.

`python3 -m tests.environment up` makes it, `python3 -m tests.environment down` removes it. Tests use
`RealEnvironment.open()` of real_environment.py. Only the standard library is needed, so that it can come up on a
machine that has nothing yet.
"""
