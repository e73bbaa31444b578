"""Runs transfers, checks and garbage collections as jobs outside of the operator's process.

A job is described by a job file and reports events. A runner starts jobs, reports their state (`ports.Jobs`) and ends
them. `processes.py` starts each job as a child process; `kube/jobs.py` runs the same command with the same job file in a
Pod.
"""
