"""The texts of docs/benchmarks.md, in their order. tables.py fills their blanks."""

HEAD = """
# Benchmarks

`make bench` generates this page and [benchmarks.json](benchmarks.json), which contains every measurement. Each ratio is
the other tool's bytes or seconds divided by those of cinderbank, so **a ratio above 1 means that cinderbank is better**.
The last section describes the [hardware and method](#how-it-was-measured).

## Comparison with cinder-backup

cinder-backup runs with the settings of its S3 driver and with zstd compression, which is faster than its default, zlib.
"""

PARTS = {
    "headline": """
### Headline

All times in this table come from one run of `make bench PARTS=headline`, which measures each case once. They run from the
request until the backup or restore is Completed, and include snapshots, the start of the Job's Pod and the cleanup.
The first three columns are cinderbank's [transports](transport.md), and a dash means not measured.

{seconds}

The volumes are on Ceph and contain random data. The 8 GiB volume is full, and the twelve volumes are
[described below](#twelve-volumes-at-once). Each restore is compared with the original, which is not timed.

**The ratios depend on the processor.** cinder-backup computes SHA-256 of every byte, so it is much faster on a processor
with SHA instructions. Of [the machines](#how-it-was-measured), the EPYC has them and the Xeon does not.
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
    "ceph": """
### The Ceph transport

The table shows the median seconds until a backup or restore with the [Ceph transport](ceph.md) is Completed, including
the snapshot, the start of the Job's Pod and the cleanup. The operator has its default settings, and Ceph uses cephx.
cinderbank and cinder-backup alternate on the same volumes. The cases of the [headline](#headline) are not repeated.

{seconds}

{absent}

- The volumes contain random data in scattered pieces of 1 MiB. For "1 % changed", one piece is overwritten in each of
  1 % of the volume's 4 MiB objects.
- The PostgreSQL volume has the heavy workload of the previous section, whose writes are scattered.
- `rbd export-diff` shows the limit. It only reads the data, or the changes since a snapshot that it keeps, and stores nothing.
- Except for the empty volume, each tool's first restore and a restore of cinderbank's last incremental backup are
  compared with the original. The comparison is not timed.

The next table shows the data that cinderbank reads from Ceph and stores in the bank, the peak memory of its Job, and the
time before, during and after the Job's process. The JSON file has the start of each phase.

{costs}

The peak memory of a Job is **{peak}** for the single volumes with data, and **{empty_peak}** for the empty volume.
""",
    "transports": """
#### The columns Device and Glance

These transports need no Ceph key, so they are what the tenants of a cloud get. Their times in the first table come from
a separate run with the same volume contents. The next two sections compare them with cinder-backup in more cases.
""",
    "fleet": """
### Twelve volumes at once

The test uses twelve 1 GiB volumes on Ceph, of which four each are 5, 50 and 100 % full. Both tools use their defaults:
`transport: Auto` and 8 concurrent transfers for cinderbank, and 15 concurrent operations for cinder-backup. The time
runs from the request until the last volume has finished. All restored data is compared with the original.
The operator has no Ceph key, so Auto chooses Device. The [headline](#headline) has the Ceph transport.

{seconds}

Both cores are saturated. For the backups, cinderbank's Jobs use {own_cpu} CPU seconds and cinder-backup uses {peer_cpu}.
However, cinderbank's snapshots, attachments and Pods run on the same two cores.
""",
    "peers": """
### One volume at a time

The table shows the seconds for a volume on Ceph with the Device and Glance [transports](transport.md). cinderbank's time includes the
snapshot, the temporary volume, the Job startup and the cleanup. cinder-backup reads the detached volume directly.
Both tools read the entire volume for an incremental backup.

{seconds}

On NFS, the ratios are {on_nfs}.

<a id="where-the-seconds-of-device-go"></a>
The Device transport has a fixed overhead. Most of it is spent waiting for the kubelet, which checks its volumes every
10 s. These waits overlap when several volumes are processed in parallel.

{fixed}
""",
    "standby": """
## Warm standby

A [standby](standby.md) follows one volume through a ReadOnly BackupBank. It uses the Ceph transport with the
[same setup as above](#the-ceph-transport): default operator settings, cephx, and Jobs in Pods. One cloud and one operator
serve both the backups and the standby. For the last two ratios, lower is better.

{ratios}

The volumes are full of random data, and each tool backs them up once. Before each failover, a new standby is filled with
that backup, so no changes remain to be applied. The time runs from creating the VolumeRestore until it is Completed.
Failovers of the larger volume alternate with cinder-backup's restores of it (zstd), whose times are in the JSON file.
The ratios compare the medians.

{seconds}

Over {days} days of the light PostgreSQL workload, the incremental backups add {stored} MiB of objects to the bank, and the
standby fetches {fetched} MiB. A proxy counts all that MinIO sends to the operator and its Jobs for the ReadOnly BackupBank
after the first fill, including indexes, manifests, listings and HTTP headers. Each backup follows as soon as the standby
has the previous one, and this standby checks the bank every 5 s instead of every minute. These checks are counted, but
those of the idle hours between real daily backups are not. The test ends with a failover.

Every failover must take the standby volume. Each of these volumes, and cinder-backup's first restore, is compared with
the original. The comparison is not timed.
""",
    "delta": """
## Delta restore

An 8 GiB volume on Ceph is full of random data. After its backup, 1 MiB is overwritten in 1 % of its 4 MiB objects.
A [delta restore](delta.md) is timed until it is Completed, with default operator settings and Jobs in Pods.
cinder-backup (zstd) then backs up the same volume, and restores it to a new one. Every chunk must be compared, so the
limit is the time that `rbd bench` takes to read a clone once.

{seconds}

The first two figures compare the medians. The others show the worst run, and lower is better.

{figures}

A proxy counts all that MinIO sends to the operator and its Jobs, including indexes, listings and HTTP headers. The bytes
that differ are those of whole chunks. The standbys follow a volume with 332 MiB of random data, of which 18 adjacent MiB
change after the failover, and again after the failback. One project serves as both sites, and each standby must clone
the volume that was in use before. All of cinderbank's results and cinder-backup's first restore are compared with the
original, which is not timed.
""",
    "locks": """
## Request overhead of S3 Object Lock

A volume of {chunks} chunks is backed up to a MinIO bucket with `lock: {{mode: Compliance, days: 30}}`. The first backup
is followed by {count} daily backups on a simulated clock. Each day, 8 chunks are patched and 2 are rewritten. A proxy
counts the requests. Because bytes are not measured, the chunks are only 16 KiB. At the end, the test verifies the lock
of every object that the last backup needs.

The backups of a volume within 10 days form a *generation*, and their locks expire at the same time.
The highest number of retention requests for one object in one generation is **{most}**.

{generations}

New objects are locked when they are written, and need no retention request. The first and last generations of the test
may be incomplete. The next table compares all requests of a daily backup with those in a bank without `lock`.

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

![MB/s at 80 ms](benchmarks/far.svg)

A full check takes {check} s, and an export takes {export} s. No cinderbank operation used more than {peak_mib} MiB.
Without the proxy and with an in-memory store, a first backup takes {with_patches} s, or {without_patches} s with
`patches: false`. These two figures are medians of alternating runs.
""",
    "wide": """
## Object store that limits each connection

A proxy before an in-memory MinIO with TLS limits each connection to 1 MiB/s, and passes small requests at once. A Job
transfers 2 GiB of random data between a file and an encrypted bank, or 768 MiB with patches. It has the chart's memory
(a request of 256 MiB and a limit of 512 MiB) or four times as much. Release 0.5.0 cannot use more memory. Its backup and
restore run at the same time, because both only wait for the proxy. rclone copies 4 MiB files without encryption, 128 or
384 at a time. Each figure is from one run.

{limited}

Without the proxy, these are the medians and the highest peaks of ten alternating runs with 1 GiB:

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

{ratios}

A sparse 1 TiB file with {sparse_gib} GiB of scattered data takes {sparse_seconds} s and {sparse_mib} MiB of memory.
""",
    "text": """
### Source code, logs and a database

The same test uses a 1 GiB disk with ext4. It has up to 200 MiB of Python and C sources, 100 MiB of a generated access log,
and a PostgreSQL database with 3 million rows and its WAL. Stored bytes include all indexes and metadata. borg's default
compression is LZ4. cinder-backup's driver runs without its service, so only its bytes are compared.
[ADR 52](adr/0052-compression-level.md) has figures for each kind of data.

{costs}

{ratios}
""",
    "growth": """
## Duration by volume size and usage

The plots show one backup and one restore through Glance. The first varies the size of a volume that is 5 % full.
The second varies the amount of data in a 2 GiB volume.

![Seconds by volume size](benchmarks/by-size.svg)
![Seconds by amount of data](benchmarks/by-use.svg)
""",
    "memory": """
## Memory

This test runs a first backup of zeros, text and random data, and discards the chunks.
The peak memory is {peaks}.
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
  independent reader decrypts the first chunk of each PVC's backup. The larger run had at most {volumes} temporary volumes at
  once. Its Jobs sent another {keystone} requests to Keystone and {s3} to S3.
- The **idle** time includes one catalog sync of each bank, one list of all objects, and any validations that are due.
  It excludes the daily garbage collection and the weekly check. Each PVC has one backup.
- The **restore plan** is `cinderbank restore --all-pvcs --all-namespaces --dry-run`, after all PVCs have been deleted.
  The figure does not include the plan's checks of the chunks and the cloud.
  Its requests to S3 include those of the CLI.

Growth is the cost of the setup and the run with 200 namespaces, divided by that with 20. Linear growth is 10. The
periodic requests of each bank add to it, because the larger run lasts longer. The banks have the validation interval
that `cinderbank init --cluster` sets, 30 minutes.

{figures}

Further runs compare this version with release 0.5.0, which has its own operator, Jobs and CRDs but the same libraries,
and 50 PVCs in one namespace with 500. Their figures exclude the setup. The two versions alternate for three rounds, and
the round with each one's median CPU time is shown.

{runs}

{run_figures}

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

This test follows [Restore all namespaces](cluster-recovery.md) in an empty cluster, with the servers, settings and volumes of
the previous test. So it measures the overhead of a recovery, and not the transfer of data. Each PVC has one backup, which the
code of a backup Job has written without an operator.

The time runs from the start of the command until it reports that the sync may begin. Its plan is confirmed at once.
Afterwards, the volume of each reserved PersistentVolume is compared with the data of its PVC. CPU time and memory are the
operator's. The requests to OpenStack and S3 are those of the operator and the CLI, without those of the Jobs.

{costs}

In the next ten minutes, the restores wait for their PVCs. The CPU use at that time is the idle use.

{idle}

The figures are for 20 namespaces unless they name another size. A Job counts as started at its first request to the cloud.

{figures}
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

HOW = """
## How it was measured

OpenStack, Ceph, Kubernetes and MinIO are real, and run on the same machine as the measured tools. Ratios are therefore
more meaningful than absolute times, and a load above the number of cores inflates the times. The test environment has
no hypervisor, so a device is a loop device over FUSE, which is slower than the librbd access of cinder-backup.
The effects of TLS and packet loss are not measured.

Each part keeps its results until `make bench PARTS=...` runs it again. The JSON file also contains the tool versions,
the measurement noise, and results for NFS volumes, Glance on Ceph and compressible data. The parts with a day in 2026 used
zstd level 1 for all data. With the [current levels](adr/0052-compression-level.md), compressible data takes less space,
and more CPU time and memory, than they show.

{runs}
"""
