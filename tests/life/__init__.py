"""The test of a whole life: the real operator and commands, on fakes, through simulated months.

`site` runs the operator, `cluster` and `control_plane` are Kubernetes, `team` has the applications and knows their data,
`events` and `claim_events` are what happens to them, and `promises` is checked after each event. A new feature adds its
event, and its promise if it makes one.
"""
