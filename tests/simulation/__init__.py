"""The test of a whole life: the real operator and commands, on fakes, through simulated months.

`site` runs the operator, `cluster` and `control_plane` are Kubernetes, `team` has the applications and knows their data,
`events`, `claim_events` and `disasters` are what happens to them. `promises` is checked after each event, and
`restore_invariants` after each restore. A new feature adds its event, and its promise if it makes one.
`tour` must reach every assertion.
"""
