"""The test environment: two real OpenStack sites, two real Kubernetes clusters and S3 servers on this machine, for tests.

`python3 -m tests.environment up` makes it, `python3 -m tests.environment down` removes it. Tests use
`tests.environment.real_environment.Rig.open()`. Only the standard library is needed: the test environment must come up
on a machine that has nothing yet.
"""
