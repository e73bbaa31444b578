"""Runs transfers, checks and garbage collections as jobs outside of the operator's process.

A job reads a job file and reports events. A runner starts, observes and ends jobs (`ports.Jobs`): `processes.py` as
child processes, and `kube/jobs.py` as Pods with the same command and job file.
"""
