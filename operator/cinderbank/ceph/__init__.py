"""The client for Ceph's block devices (RBD). Only jobs and `doctor` load Ceph's libraries, and only when they need them."""
