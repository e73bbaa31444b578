"""The data path: moves the bytes of volumes between devices, Glance images and banks.

Each transfer is a process of its own with several threads; its memory does not depend on the size of the volume. No SDK
is imported here: `cli.job` passes in an object store and a connection to the cloud.
"""
