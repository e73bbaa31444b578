"""The texts of docs/benchmarks.md, in their order. tables.py fills their blanks, and README.md has further method."""

HEAD = """
# Benchmarks

`make bench` generates this page and [benchmarks.json](benchmarks.json), which contains every measurement. Each ratio is
the other tool's bytes or seconds divided by those of cinderbank, so **a ratio above 1 means that cinderbank is better**.
Each table comes from one run on the machine that its caption names, so **compare times only within a table**.
The last section describes the [method](#how-it-was-measured).

## Comparison with cinder-backup

cinder-backup uses its S3 driver and zstd, which is faster than its default, zlib. It computes SHA-256 of every byte, so
**which tool is faster depends on whether the processor has SHA instructions.**
"""

PARTS = {
    "headline": """
### Headline

The volumes are on Ceph and contain random data in scattered pieces of 1 MiB. The 8 GiB volume is full. Only the
[Ceph transport](ceph.md), whose bytes are shown here, avoids reading the whole volume for every backup.

{bytes}

Each time is measured once, from the request until the operation is Completed. The first three columns are cinderbank's
[transports](transport.md), and a dash means not measured. The twelve volumes have 1 GiB each, and are 5, 50 or 100 % full.

{seconds}
""",
    "nights": """
### Size of daily incremental backups

Each workload runs for 30 days on a 1 GiB disk with ext4. cinder-backup's driver creates a single chain, which is its best
case. restic ran only for the first 3 days.

{stored}

![MiB stored by 30 daily backups](benchmarks/nights.svg)

- PostgreSQL has 3 million rows. Each day updates 500 random rows (light), 5,000 mostly from a small subset (hot rows), or
  5,000 random rows (heavy).
- The system disk receives logs and new packages.
- The scratch workload writes 50 MiB of random files per day, and keeps 3 MiB. It changes the same chunks again and again,
  and cinderbank stores a chunk in full once its patches exceed half of its stored size. This limits what a restore reads,
  whereas cinder-backup reads its whole chain.

**Run `fstrim` before a backup, or mount with `discard`**, if the volume type supports it. Otherwise the contents of
deleted files are backed up too.{saved}

Within a simulated year of PostgreSQL backups, a restore needs up to {year_requests} times the requests and {year_bytes} times the
bytes of restoring a first backup.
""",
    "peers": """
### One volume at a time

The Device and Glance transports need no Ceph key, so they are what the tenants of a cloud get. They need a snapshot and a
temporary volume, while cinder-backup reads the detached volume directly. The table shows seconds.

{seconds}

On NFS, the ratios are {on_nfs}.

The Device transport has a fixed overhead. It takes {prepare} s to create the snapshot and the volume, {attach} s to attach it and
start the Pod, and {detach} s to detach it and clean up. Most of this is spent waiting for the kubelet, and overlaps between volumes.
""",
    "ceph": """
### The Ceph transport

The table shows median seconds. `rbd export-diff` is the limit, because it only reads the data or the changes. An empty
volume takes time because each backup [verifies a thirtieth](ceph.md#if-a-change-was-missed) of what it could skip.

{seconds}

{absent}

The peak memory of a Job is **{peak}** for single volumes with data.
""",
    "standby": """
## Warm standby

A [standby](standby.md) follows one volume of random data with the Ceph transport, and **no changes remain to be applied**.
The time runs from creating the VolumeRestore until it is Completed.

{seconds}

cinder-backup's restore of 8 GiB takes {standby_failover_vs_cinder_backup_zstd} times as long. Over {days} days of the light PostgreSQL
workload, the standby fetches {standby_fetched_times_stored} times the bytes that the backups store.
""",
    "delta": """
## Delta restore

21 MiB of the [headline's](#headline) 8 GiB volume are overwritten after its backup. A [delta restore](delta.md) compares
every chunk, so its limit is the time that `rbd bench` takes to read a clone.

{seconds}

cinder-backup's restore takes {delta_restore_vs_cinder_backup_zstd} times as long as a delta restore with Ceph, and {delta_device_restore_vs_cinder_backup_zstd} times with Device.
A delta restore fetches at most {delta_fetched_times_changed} times the bytes of the chunks that differ.
""",
    "restored": """
## Backups of restored volumes

A volume on Ceph has 128 MiB of random data. After each restore, 8 scattered pieces of 1 MiB are overwritten, and the new
volume is backed up. Sites share no chunks, so the first failover stores the whole volume. Later, each site stores each
change once, which is a factor of 2. The rest are chunks that are stored in full, because their
patches exceed half of their size.

{stored}
""",
    "locks": """
## Request overhead of S3 Object Lock

A volume of {chunks} chunks has {count} daily backups in MinIO with `lock: {{mode: Compliance, days: 30}}`. Each day, 10 chunks
change, and a thirtieth is [read back](reference/verification.md#read-back). The backups within 10 days form a *generation*,
whose locks expire together.
The highest number of retention requests for one object in one generation is **{most}**.

{nights}
""",
    "files": """
## File-level restore and NBD server

[`cinderbank files get`](files.md) restores one small file from a new file system with Debian and 256 MiB of random files.
Most of the time is spent starting libguestfs without KVM.

{fetched}

`nbdcopy` reads {size_gib} GiB from `bank serve`, with and without encryption and patches. The lowest speed relative to
`bank export` is **{lowest_ratio}**. The server's peak memory is **{server_peak}**.
""",
    "wide": """
## Object store that limits each connection

A proxy limits each TLS connection to 1 MiB/s. A Job transfers 2 GiB of random data between a file and an encrypted bank,
with the chart's memory (a limit of 512 MiB) or four times as much. rclone copies 4 MiB files without encryption, 128 or
384 at a time. The slow restore has 1 GiB, 64 KiB/s for each connection, and
[`concurrentRequests: 256`](reference/transports.md#latency-and-parallel-requests).

{limited}
""",
    "path": """
## The data path alone

Each tool copies {size_gib} GiB of random data from Glance to a store on the same machine, and reads it back.
`curl | curl` does not process the data.

{seconds}
""",
    "text": """
## Source code, logs and a database

Each tool imports a 1 GiB ext4 disk with source code, an access log and PostgreSQL into a local directory, with its default
settings. Only restic encrypts. cinder-backup's driver runs without its service, so only its bytes are compared.

{costs}
""",
    "commands": """
## Every command of a bank

Each command is timed once from start to exit, with 30 ms of latency to MinIO. All tools encrypt, and the
[read-back](reference/verification.md#read-back) is off. The disks are half random data and half text, and copies go to a
bank with another key. The columns after the seconds are ratios. restic has a warm cache, and its `forget` frees no space,
unlike `delete`. borg is compared with a directory bank.

{disks}

{moved}

An unchanged copy of 0.6.0 downloads {copy_unchanged_fetched_vs_0_6_0} times as much.

### Many backups

Ten volumes of 4 KiB have daily backups. `list` shows the newest 100, and `prune` deletes the oldest of each volume.
restic's snapshots share their data, which makes its checks and deletions cheaper.

{history}

### Growth, start-up, clones and read-back

- With ten times the disk, a command takes at most {worst_seconds_large_disk_times_small} times as long, and with ten times the backups {worst_seconds_1000_backups_times_100} times.
- For the CPU time of `bank list` with one backup, the ratio is {startup_vs_0_6_0} against 0.6.0, {startup_vs_restic} against restic, and
  {startup_vs_borg} against borg.
- For the stored bytes of six clones of a 128 MiB image, with 4 MiB of their own each, it is {clones_stored_vs_restic} against restic.
- With the default read-back, an unchanged import after one day downloads {read_back_fetched_percent} % of its backup, and takes
  {read_back_seconds_times_without} times as long. The mean over many days is a thirtieth.

{caption}
""",
    "cluster": """
## One ClusterBackupBank for many namespaces

An encrypted ClusterBackupBank serves namespaces with five PVCs each. Kubernetes is real. OpenStack and S3 are simulated
and answer at once, the rate limit is raised, and each volume has two blocks of data. Real backups take longer, and need
[more polling](sizing.md#calculation). CPU time, memory and requests are those of the operator, without its Jobs.

{costs}

The run lasts until all PVCs are protected. The restore plan is `cinderbank restore --all-pvcs --all-namespaces --dry-run`.
From 20 to 200 namespaces, the CPU time of the setup and the run grows by a factor of {cluster_cpu_200_times_20}.
""",
    "recovery": """
## Recovery of a whole cluster

This test follows the [disaster recovery runbook](disaster-recovery.md) in an empty cluster, with the setup of the previous
test, so it measures only the overhead. The time ends when the command reports that the sync may begin. The requests
to OpenStack and S3 include those of the CLI.

{costs}

With 20 namespaces, version 0.6.0 takes {recovery_vs_0_6_0} times as long.
From 20 to 200 namespaces, the CPU time grows by a factor of {recovery_cpu_200_times_20}.
""",
    "search": """
## Finding backups in a large bank

The bank is in memory and has 3,000 volumes. Only the search for more PVCs reuses what an earlier search has read.

{requests}

If a GET takes 30 ms and a LIST takes 150 ms, the search for one name takes {seconds} s.
""",
}

ONLY_IN_JSON = ("far", "fleet", "transports", "import", "growth", "memory", "policies", "backups", "jobs", "page")
"""The parts without a section. README.md has their method."""

HOW = """
## How it was measured

Unless a section says otherwise, OpenStack, Ceph, Kubernetes and MinIO are real, and share one of these machines with the
measured tools:

{machines}

Ratios are therefore more meaningful than absolute times, and a load above the number of cores inflates the times.
The benchmarks attach a volume as a loop device over FUSE, which is slower than the librbd access of cinder-backup.
They have no packet loss, and use TLS only where stated. The verification of restored data is not timed.

A caption names the part that `make bench PARTS=...` runs again. Each run measured the code of its day, and those of 2026 used
zstd level 1 for all data. With the current levels, compressible data takes less space, and more CPU time and memory.

The JSON file also has the commits, the tool versions, the noise and further cases, such as a store with high latency, disk
imports, many policies and backups, and the web UI. `tests/bench/README.md` in the repository has the details of each method.
"""
