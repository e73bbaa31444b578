"""File-level restore. libguestfs mounts a backup's NBD disk in a small virtual machine, so that a kernel replays the
journal, and a tenant's data is parsed in isolation from the bank's keys. See docs/adr/0039-files.md."""
