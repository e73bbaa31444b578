"""The simulation of a ClusterBackupBank with three teams, one of which does at random whatever the role `edit` allows.

`site` is the cluster, `unruly_team` has that team's permissions and values, and `acts` is what it does with them. `mishaps`
are the events that need no ill will. `records` knows which backups exist without asking the operator, `rot` which are damaged,
and `runbook` what a failover would restore. `invariants` compares them with the status. `life` draws the events.
"""
