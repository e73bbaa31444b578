"""The texts of docs/benchmarks.md, in their order. tables.py fills their blanks."""

HEAD = """
# Benchmarks

`make bench` generates this page and [benchmarks.json](benchmarks.json), which contains every measurement. Each ratio is
the other tool's bytes or seconds divided by those of cinderbank, so **a ratio above 1 means that cinderbank is better**.
Each table comes from one run on the machine that its caption names, so **compare times only within a table**.
The last section describes the [method](#how-it-was-measured).

## Comparison with cinder-backup

cinder-backup runs with the settings of its S3 driver and with zstd compression, which is faster than its default, zlib.
**Which tool is faster depends on the processor.** cinder-backup computes SHA-256 of every byte, so it is much faster on a
processor with SHA instructions.
"""

PARTS = {
    "headline": """
### Headline

The volumes are on Ceph and contain random data in scattered pieces of 1 MiB. The 8 GiB volume is full. Before its
incremental backup, 1 MiB is overwritten in each of 21 of its 2,048 Ceph objects, which changes 0.25 % of the data.

The first table shows the bytes in the status of a backup with the [Ceph transport](ceph.md), and the size of cinder-backup's
objects, including its list of hashes. The other transports and cinder-backup read the whole volume for every backup.

{bytes}

Each time is measured once, from the request until the operation is Completed. It includes snapshots, the start of the Job's
Pod and the cleanup. The first three columns are cinderbank's [transports](transport.md), and a dash means not measured.

{seconds}

The twelve volumes have 1 GiB each, and four each are 5, 50 and 100 % full. Their time ends
when the last one has finished. Both tools use their default concurrency, which is 8 for cinderbank and 15 for cinder-backup.
Each restore is compared with the original.
""",
    "nights": """
### Size of daily incremental backups

Each workload runs on a 1 GiB disk with a real ext4 file system, which is backed up after each of 30 days of changes.
All tools receive the same data. The last cinderbank backup is restored and compared with the disk.

{stored}

![MiB stored by 30 daily backups](benchmarks/nights.svg)

- The PostgreSQL disk holds 3 million rows and the WAL. Each day updates 500 random rows (light), 5,000 rows mostly from
  a small subset (hot rows), or 5,000 random rows (heavy).
- The system disk receives logs and new packages.
- The scratch workload writes 50 MiB of random files per day, and keeps 3 MiB. These files overwrite much of each
  affected chunk, so cinderbank stores full chunks instead of patches.
- The cinder-backup figures come from Cinder's own driver code, which runs without the service and writes to files. It
  creates one chain without further full backups, which is its best case. restic ran only for the first 3 days.
  A run reuses the bytes of these two tools if their versions and the recorded workload are the same.

**Run `fstrim` before a backup, or mount with `discard`**, if the volume type supports it. Otherwise the contents of
deleted files remain on the disk, and are backed up like any other data.{saved}

The next table shows the totals for the month, including the first backup and all requests from session start to commit.

{month}

A restore has to read both the chunks and their patches. The next table shows its cost after a year of daily backups,
as a multiple of the cost of restoring a first backup with the same content.

{year}

To simulate the year, the changes of the month are repeated on the busiest 256 MiB of the disk, each month in different
blocks of the same chunks. The object store is in memory, and every 28th backup is restored.
During the 30-day test, the peak memory of a Job was {peak_mib} MiB.
""",
    "peers": """
### One volume at a time

The Device and Glance transports need no Ceph key, so they are what the tenants of a
cloud get. The table shows their seconds for the cases that the headline lacks. cinderbank needs a snapshot and a temporary
volume, while cinder-backup reads the detached volume directly.

{seconds}

On NFS, the ratios are {on_nfs}.

The Device transport has a fixed overhead. It takes {prepare} s to create the snapshot and the volume, {attach} s to attach it and
start the Pod, and {detach} s to detach it and clean up. Most of this is spent waiting for the kubelet, which checks its volumes
every 10 s. These waits overlap when several volumes are processed in parallel.
""",
    "ceph": """
### The Ceph transport

The table shows the bytes and the median seconds of further cases. It omits cinder-backup where the previous section has it.
The operator has its default settings, Ceph uses cephx, and the tools alternate on the same volumes.

{seconds}

{absent}

- For "0.25 % changed", 1 MiB is overwritten in each of 1 % of the volume's 4 MiB objects.
- The PostgreSQL volume has the heavy workload, whose writes are scattered.
- `rbd export-diff` shows the limit. It only reads the data, or the changes since a snapshot that it keeps, and stores nothing.
- Each tool's first restore and a restore of cinderbank's last incremental backup are compared with the original.

A median of {before} s passes before the Job's process starts, and {after} s after it ends. The peak memory of a Job is
**{peak}** for single volumes with data, and **{empty_peak}** for the following empty volume. Its backups take time because each one
[verifies a thirtieth](ceph.md#if-a-change-was-missed) of what it could skip.

{empty}
""",
    "standby": """
## Warm standby

A [standby](standby.md) follows one volume of random data through a ReadOnly BackupBank, with the Ceph transport and the
[same setup](#the-ceph-transport). One cloud and one operator serve both sites. Before each failover, a new standby is filled,
so **no changes remain to be applied**. The time runs from creating the VolumeRestore until it is Completed.

{seconds}

In this run, cinder-backup's restore of 8 GiB takes {standby_failover_vs_cinder_backup_zstd} times as long as the failover.
Compared with 1 GiB, the failover of 8 GiB takes {standby_failover_8_gib_times_1_gib} times as long.

Over {days} days of the light PostgreSQL workload, {stored} MiB are stored, and the standby fetches {standby_fetched_times_stored} times as much.
A proxy counts all that MinIO sends to the operator and its Jobs for the ReadOnly BackupBank
after the first fill, including indexes, manifests, listings and HTTP headers. Each backup follows as soon as the standby
has the previous one, and this standby checks the bank every 5 s instead of every minute. These checks are counted, but
those of the idle hours between real daily backups are not. The test ends with a failover.

Every failover must take the standby volume. Each of these volumes, and cinder-backup's first restore, is compared with
the original.
""",
    "delta": """
## Delta restore

After a backup of the [headline's](#headline) 8 GiB volume, 21 MiB of it are overwritten in the same way.
A [delta restore](delta.md) is timed until it is Completed, with default operator settings and Jobs in Pods.
cinder-backup (zstd) then backs up the same volume, and restores it to a new one. Every chunk must be compared, so the
limit is the time that `rbd bench` takes to read a clone once.

{seconds}

In this run, cinder-backup's restore takes {delta_restore_vs_cinder_backup_zstd} times as long as a delta restore with Ceph,
and {delta_device_restore_vs_cinder_backup_zstd} times as long as one with Device. A Job needs at most {delta_job_peak_rss_mib} MiB of memory.

A restore fetches at most {delta_fetched_times_changed} times the bytes of the chunks that differ, counted as in the previous section.
For a standby, this factor is {delta_standby_after_failover_fetched_times_changed} after a failover,
and {delta_standby_after_failback_fetched_times_changed} after a failback.
The standbys follow a volume with 332 MiB of random data, of which 18 adjacent MiB
change after the failover, and again after the failback. One project serves as both sites, and each standby must clone
the volume that was in use before. All of cinderbank's results and cinder-backup's first restore are compared with the
original.
""",
    "restored": """
## Backups of restored volumes

A volume on Ceph has 128 MiB of random data. After each restore into a new volume, 8 scattered pieces of 1 MiB are
overwritten, and the new volume is backed up with the Ceph transport. The table counts all objects that the bank gains.

{stored}

The rollback restores the older of two backups. One cloud serves as both sites. Sites share no chunks, so the first
failover stores the whole volume, and later each change is stored once at each site. A factor of 2 is therefore the limit
for data that does not compress. Every restore is compared with the volume that was backed up.
""",
    "locks": """
## Request overhead of S3 Object Lock

A volume of {chunks} chunks is backed up to a MinIO bucket with `lock: {{mode: Compliance, days: 30}}`. The first backup
is followed by {count} daily backups on a simulated clock. Each day, 8 chunks are patched and 2 are rewritten. A proxy
counts the requests. Because bytes are not measured, the chunks are only 16 KiB. At the end, the test verifies the lock
of every object that the last backup needs.

The backups of a volume within 10 days form a *generation*, and their locks expire at the same time.
The highest number of retention requests for one object in one generation is **{most}**.
New objects are locked when they are written, so a generation takes at most {per_object} such requests per needed object.
The table compares all requests of a daily backup with those in a bank without `lock`.

{nights}

Extending the lock of every needed object daily, as Kopia's maintenance would, takes **{each_night}** times as many
requests as cinderbank's retention requests and version listings together. This figure is calculated from cinderbank's
objects. Kopia was not run.
""",
    "files": """
## File-level restore and NBD server

[`cinderbank files get`](files.md) restores `/usr/lib/os-release` from backups of sparse volumes that contain a Debian
system and 256 MiB of random files. A proxy counts the bytes that MinIO sends.
The largest download for this file is **{most_fetched}**.

{fetched}

Most of the time is spent starting libguestfs without KVM. The file systems are newly created. A journal that must be
replayed, or metadata that is fragmented after years of use, increases the cost.

In the next test, `nbdcopy` reads {size_gib} GiB of random data from `bank serve` into `null:`, alternating with
`bank export - >/dev/null`. Each command is timed from start to exit, and the served data is verified once. In the case
with patches, 3 incremental backups have each changed 4 KiB of every chunk. The random reads are 4 KiB to 2 MiB long,
and come from 8 concurrent clients, which is the server's maximum.

{served}

The lowest speed of the server relative to an export is **{lowest_ratio}**. Its peak memory is **{server_peak}**.
""",
    "far": """
## High-latency object store

A proxy adds 80 ms to each round trip, and allows 1 MiB in flight per connection. A cinderbank Job with default settings
transfers {size_gib} GiB of random data from a file to MinIO and back. rclone only copies 4 MiB files, 32 at a time.
restic uses its defaults and always encrypts, so it is compared with an encrypted bank.

{seconds}

A full check takes {check} s, and an export takes {export} s. No cinderbank operation used more than {peak_mib} MiB.
Without the proxy and with an in-memory store, a first backup takes {with_patches} s, or {without_patches} s with
`patches: false`. These two figures are medians of alternating rounds.
""",
    "wide": """
## Object store that limits each connection

A proxy before an in-memory MinIO with TLS limits each connection to 1 MiB/s, and passes small requests at once. A Job
transfers 2 GiB of random data between a file and an encrypted bank, or 768 MiB with patches. It has the chart's memory
(a request of 256 MiB and a limit of 512 MiB) or four times as much. Release 0.5.0 cannot use more memory. Its backup and
restore run at the same time, because both only wait for the proxy. rclone copies 4 MiB files without encryption, 128 or
384 at a time. Each case is measured once.

{limited}

With 64 KiB/s for each connection, both restore 1 GiB in the chart's memory, at the same time. rclone has 128 transfers, and the bank has
`concurrentRequests: 256`. Without that setting, a restore needs [some minutes](reference/transports.md#latency-and-parallel-requests)
to reach this speed.

{slow}

Without the proxy, these are the medians and the highest peaks of ten alternating rounds with 1 GiB:

{nearby}
""",
    "path": """
## The data path alone

Each tool copies {size_gib} GiB of random data from Glance to a store on the same machine, and then reads it back and
discards it. `curl | curl` is a baseline that does not process the data.

{seconds}
""",
    "import": """
## Importing a disk image

`cinderbank bank import` stores a {size_gib} GiB file in a new directory on the same disk. The file is in the page cache.
Each tool uses its default settings, syncs its data, and is timed from start to exit. borg does not encrypt in this test,
and restic always does. Their repositories are created beforehand, while the import creates its own bank. The data that
each tool has stored is read back and verified.

{seconds}

A sparse 1 TiB file with {sparse_gib} GiB of scattered data takes {sparse_seconds} s and {sparse_mib} MiB of memory.
""",
    "text": """
### Source code, logs and a database

The same test uses a 1 GiB disk with ext4. It has up to 200 MiB of Python and C sources, 100 MiB of a generated access log,
and a PostgreSQL database with 3 million rows and its WAL. Stored bytes include all indexes and metadata. borg's default
compression is LZ4. cinder-backup's driver runs without its service, so only its bytes are compared.

{costs}
""",
    "commands": """
## Every command of a bank

Each command is timed once from start to exit, beside release 0.6.0 and restic. MinIO runs in memory, behind a proxy that
adds 30 ms to each round trip and allows 2 MiB in flight per connection. All tools encrypt, and the
[read-back](reference/verification.md#read-back) is off. Each run makes new inputs, and `ARGS="--seed N"` repeats those of
a seed in the JSON file.

The disks are half random data and half text. A disk is imported after each change, and each backup is copied into a bank
with another key. `delete` removes the oldest backup, and `prune` keeps only the newest. The exports of the last backup and
of its copy are compared with the disk, and so is an export of cinderbank after `gc`.

{large}

{small}

restic has a warm cache, and derives its key from a password in each command. Its commands are `backup --force`, `copy`,
`restore`, `check`, `snapshots`, `stats --mode raw-data`, `forget`, `forget --prune` and `prune`. Unlike `delete`, its `forget`
frees no space. Its sample is a tenth of its packs.

MinIO counts the bytes that the copies of the large disk move:

{moved}

borg has no S3 support, so it is compared with a directory bank on the same disk. It uses its default compression, LZ4.

{directory}

### Many backups

Ten volumes of 4 KiB have 10 or 100 daily backups each. Both versions of cinderbank get a copy of the same bank. restic's
snapshots of a volume share their data, which makes its checks and deletions cheaper. `list` shows the newest 100 backups,
and `prune` deletes the oldest backup of each volume. To keep the run short, release 0.6.0 runs each command in only one
of the two banks, and lists and prunes only once.

{few}

{many}

### Growth, start-up, clones and read-back

- With ten times the disk, the time of a cinderbank command grows at most by a factor of {worst_seconds_large_disk_times_small},
  and its requests by {worst_requests_large_disk_times_small}. With ten times the backups, these factors are {worst_seconds_1000_backups_times_100} and {worst_requests_1000_backups_times_100}.
- For the CPU time of `bank list` with one backup and no proxy, the ratio is {startup_vs_0_6_0} against 0.6.0,
  {startup_vs_restic} against restic, and {startup_vs_borg} against borg. These are medians of five rounds.
- Six clones of a 128 MiB image have 4 MiB of their own each. One is imported first, and the others name it as their
  relative. The ratio of the stored bytes is {clones_stored_vs_restic} against restic. Each clone is exported and compared.
- With the default read-back, an import of the unchanged large disk after one day downloads {read_back_fetched_percent} % of its
  backup, and takes {read_back_seconds_times_without} times as long. The mean over many days is a thirtieth.

{caption}
""",
    "growth": """
## Duration by volume size and usage

The plots show one backup and one restore through Glance. The first varies the size of a volume that is 5 % full.
The second varies the amount of data in a 2 GiB volume.

![Seconds by volume size](benchmarks/by-size.svg)
![Seconds by amount of data](benchmarks/by-use.svg)

{caption}
""",
    "memory": """
## Memory

This test runs a first backup of zeros, text and random data, and discards the chunks.
The peak memory is {peaks}.

{caption}
""",
    "policies": """
## Many policies on one operator

This test uses a real API server and a simulated cloud. In this section and the next two, the CPU and memory figures
cover only the operator.

{costs}
""",
    "backups": """
## Many backups on one operator

All servers are simulated. 100 backups wait for a transfer slot, 100 fail because their Keystone is unreachable, and the
others are Completed. The [sizing calculation](reference/sizing.md) uses these figures.

{costs}

While another namespace receives 8,000 invalid VolumeBackups at once, a backup takes {times} times as long.
""",
    "jobs": """
## Many transfers at once

This test uses a real API server and Job controller. Each download is throttled to take 20 s, so that the transfer slots
are the bottleneck.

{costs}
""",
    "cluster": """
## One ClusterBackupBank for many namespaces

One encrypted ClusterBackupBank serves namespaces with five PVCs each. The API server, the Kubernetes controllers and the
operator are real. The tables show the operator's CPU time, its memory, and its requests to each service.

{costs}

- The **setup** lasts from creating the ClusterBackupBank until every bank has had its first garbage collection.
- The **run** is triggered in all namespaces at once, and lasts until all PVCs are reported as protected. Afterwards, an
  independent reader decrypts the first chunk of each PVC's backup. The run had at most {volumes} temporary volumes at
  once. Its Jobs sent another {keystone} requests to Keystone and {s3} to S3.
- The **idle** time includes one catalog sync of each bank, one list of all objects, and any validations that are due.
  It excludes the daily garbage collection and the weekly check. Each PVC has one backup.
- The **restore plan** is `cinderbank restore --all-pvcs --all-namespaces --dry-run`, after all PVCs have been deleted.
  The figure does not include the plan's checks of the chunks and the cloud.
  Its requests to S3 include those of the CLI.

From 20 to 200 namespaces, the CPU time of the setup and the run grows by a factor of {cluster_cpu_200_times_20},
and the requests to S3 by {cluster_s3_requests_200_times_20}. Linear growth is 10. The periodic requests of each bank add to it,
because the larger run lasts longer. The banks have the validation interval that `cinderbank init --cluster` sets, 30 minutes.

The next tables exclude the setup. They compare 50 PVCs in one namespace with 500, and this version with release 0.5.0,
which has its own operator, Jobs and CRDs but the same libraries. The two versions alternate for three rounds, and the round
with each one's median CPU time is shown. The two sizes are measured once each. A run that lasts longer than `catalog.interval`
also includes a catalog sync, which creates a RecoveryPoint for each backup.

{runs}

The test uses the chart's defaults with `clusterBanks` and `persistentVolumes`, except for the following:

- OpenStack and S3 are simulated on loopback, without TLS, and complete every request at once. Each volume has two blocks
  of data, which pass through Glance. Real backups take longer, and need [more polling](reference/sizing.md).
- `CINDERBANK_CLOUD_REQUESTS_PER_SECOND` is 1,000 instead of 10, so that the rate limit does not determine the duration.
- The operator runs outside a Pod, without leader election, probes or metric scrapes. A simulated node runs the real
  code of each Job, in a process that is forked after Python's imports.
- etcd runs without fsync, and the controller manager has a higher rate limit. The smaller cluster stays idle on the same
  machine while the larger one is measured.
""",
    "recovery": """
## Recovery of a whole cluster

This test follows the [disaster recovery runbook](disaster-recovery.md) in an empty cluster, with the servers, settings and volumes of
the previous test. So it measures the overhead of a recovery, and not the transfer of data. Each PVC has one backup, which the
code of a backup Job has written without an operator.

The time runs from the start of the command until it reports that the sync may begin. Its plan is confirmed at once.
Afterwards, the volume of each reserved PersistentVolume is compared with the data of its PVC. CPU time and memory are the
operator's. The requests to OpenStack and S3 are those of the operator and the CLI, without those of the Jobs.

{costs}

The idle rows cover the next ten minutes, in which the restores wait for their PVCs. With 200 namespaces, the first Job sends
its first request to the cloud {recovery_first_job_seconds} s after the confirmation.
""",
    "search": """
## Finding backups in a large bank

The bank is in memory and has 3,000 volumes. The search for more PVCs follows the search for one PVC. All other searches
start with a newly opened bank.

{requests}

If a GET takes 30 ms and a LIST takes 150 ms, the search for one name takes {seconds} s.
""",
    "page": """
## Web UI

This test runs `cinderbank ui` with a real API server and a Chromium that is already running. Each volume has 20
VolumeBackups of 6.5 KiB and two RecoveryPoints. The first rows show the volume names, and need only 50 objects of each
kind. The states of the volumes appear after all objects have been loaded.

{seconds}

Loading all objects takes {cpu} CPU seconds and {peak_mib} MiB of memory.
""",
}

ONLY_IN_JSON = ("fleet", "transports")
"""The parts without a section, because `headline` and `peers` show their cases."""

HOW = """
## How it was measured

Unless a section says otherwise, OpenStack, Ceph, Kubernetes and MinIO are real, and share one of these machines with the
measured tools:

{machines}

Ratios are therefore more meaningful than absolute times, and a load above the number of cores inflates the times.
The benchmarks attach a volume as a loop device over FUSE, which is slower than the librbd access of cinder-backup.
They have no packet loss, and the object store uses TLS only where stated. The verification of restored data is not timed.

A caption names the part that `make bench PARTS=...` runs again. Each run measured the code of its day, and those of 2026 used
zstd level 1 for all data. With the current levels, compressible data takes less space, and more CPU time and memory.

The JSON file also has the commits, the tool versions, the noise and more ratios. Its further results cover NFS volumes,
Glance on Ceph, compressible data, and the parts `fleet` and `transports`, which repeat cases of this page.
"""
