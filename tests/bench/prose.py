"""The texts of docs/benchmarks.md, in their order. tables.py fills their blanks."""

HEAD = """
# Benchmarks

`make bench` writes this page, and [benchmarks.json](benchmarks.json) with every single measurement. A ratio is the other's
bytes or seconds divided by ours: **above 1 cinderbank is better**.

## Against cinder-backup

<a id="which-is-faster-and-the-targets"></a>
cinder-backup has the settings of its S3 driver, and zstd, which is faster than its default.
"""

PARTS = {
    "nights": """
### A month of nights

Disks of 1 GiB with a real ext4, backed up after each of 30 days. All tools get the same bytes, and our last night is
restored and compared.

{stored}

![MiB stored in 30 nights](benchmarks/nights.svg)

- PostgreSQL has 3 million rows and its WAL on the disk. A day updates 500 rows anywhere (light), 5,000 mostly among a few
  (hot rows), or 5,000 anywhere (heavy).
- The system disk gets logs and new packages. Of 50 MiB of scratch files a day, 3 are kept. They are random and fill
  much of the chunks that they touch, so these are stored in full.
- cinder-backup's figures are from Cinder's own driver code, run without its service, into files. It makes one chain with no
  further full backup, which is its best case. restic ran the first 3 nights.

**Run `fstrim` before a backup, or mount with `discard`**, if the volume type passes it on. Deleted files stay on a disk,
and are backed up like any data.{saved}

What the month costs, with its first backup. The requests are all those of session, Job and seal.

{month}

A restore reads chunks and their patches. As a multiple of the restore of a first backup with the same content:

{year}

For this year, the month's changes repeat on the busiest 256 MiB of the disk, each month at other blocks of the same chunks.
The store is in memory, and each 28th night is restored. The largest Job of the month took {peak_mib} MiB.
""",
    "fleet": """
### Twelve volumes at once

Volumes of 1 GiB on Ceph, four each 5, 50 and 100 % used, with the defaults of both: `transport: Auto` and 8 transfers at once
here, 15 operations there. The time is from the order until the last one is done. All restored bytes are compared.

{seconds}

Both cores are busy. Our Jobs take {own_cpu} CPU seconds for the backups and cinder-backup {peer_cpu}, but our snapshots, attachments and Pods
use the same two cores ([the profile, and what was tried](adr/0035-auto-takes-the-faster-transport.md#many-volumes-at-once)).
""",
    "peers": """
### One volume at a time

<a id="the-whole-job-against-cinder-backup-with-its-s3-driver"></a>
On Ceph, with each of our [transports](transport.md). Our time includes a snapshot, a temporary volume, the start of a Job
and the clean-up. cinder-backup reads the detached volume itself. For an incremental backup both read all of it.

{seconds}

On NFS the ratios are {on_nfs}.

<a id="where-the-seconds-of-device-go"></a>
Device has a fixed cost, mostly waits for the kubelet, which looks at its volumes every 10 s. Volumes share these waits.

{fixed}
""",
    "locks": """
## What object lock costs

A volume of {chunks} chunks goes into a MinIO bucket with object lock, with `lock: {{mode: Compliance, days: 30}}`: a first backup,
then {count} nights by a simulated clock. Each night 8 chunks get a patch and 2 are rewritten. The chunks have only 16 KiB, as
requests are counted and not bytes. A relay in front of the store counts them. At the end the store is asked for the lock of
each object that the last backup needs.

The backups of a volume within 10 days, a *generation*, share the end of their lock. The target: **extensions cost at most
one request for each needed object in a generation**. It is {verdict}.

{generations}

New objects are written with their lock, and need no such request. The run may cut its first and its last
generation short. The same nights, into a bank without `lock`, with all requests of session, transfer and seal:

{nights}

Extending every needed object each night, as Kopia's maintenance would, takes **{each_night}** times as many requests as our
retention requests and LISTs of versions together. That is calculated for our objects; Kopia was not run.
""",
    "files": """
## Single files, and a served backup

[`cinderbank files get`](files.md) fetches `/usr/lib/os-release` from sparse volumes with the files of a Debian guest and 256 MiB of
random files. A relay in front of MinIO counts all that the store sends. The target: **one small file fetches at most 64 MiB, from
10 GiB and from 100 GiB**. It is {fetched_verdict}.

{fetched}

The seconds are mostly the start of libguestfs without KVM. The file systems are new from mkfs: a journal that must be replayed,
and metadata that years have scattered, cost more.

`nbdcopy` reads {size_gib} GiB of random data from `bank serve` into `null:`, in turns with `bank export - >/dev/null`. Both are timed from
the start of the command to its end, and the served bytes are compared once. For the patches, each chunk got 4 KiB in each of 3 nights.
The random reads come from 8 clients at once, which is the most that a server takes, and have 4 KiB to 2 MiB.

{served}

**Reading all of a served backup reaches 0.6 of the speed of an export**: this target is {speed_verdict}. **The server stays below
300 MiB**: this one is {memory_verdict}.
""",
    "far": """
## A bank that is far away

A relay adds 80 ms to each round trip, and allows 1 MiB in flight on each connection. {size_gib} GiB of random data go from a file
into MinIO and back, by our Job with default settings. rclone only copies files of 4 MiB, 32 at once. restic has its
defaults, and always encrypts.

{seconds}

![MB/s at 80 ms](benchmarks/far.svg)

A full check takes {check} s, and an export {export} s. None took more than {peak_mib} MiB. Without the relay and into a store in memory,
a first backup takes {with_patches} s, and {without_patches} s with `patches: false` (medians of turns).
""",
    "path": """
## The data path alone

{size_gib} GiB of random data from Glance into a store on the same machine, and back into nothing. `curl | curl` does no work.

{seconds}
""",
    "import": """
## Importing a disk image

`cinderbank bank import` stores a file of {size_gib} GiB in a new directory on the same disk. Each tool has its default settings and syncs its
data, and the times are those of the whole process. The file is in the page cache. borg does not encrypt here, and restic always does. Their
repositories are created beforehand, while the import creates its bank itself. What each tool has stored is read back and compared.

{seconds}

{ratios}

A sparse file of 1 TiB with {sparse_gib} GiB of scattered data takes {sparse_seconds} s and {sparse_mib} MiB of memory.
""",
    "growth": """
## Growth

One backup and one restore through Glance: of volumes that are 5 % used, and of 2 GiB that fill up.

![seconds by size](benchmarks/by-size.svg)
![seconds by use](benchmarks/by-use.svg)
""",
    "memory": """
## Memory

A first backup of zeros, text and noise, whose chunks are thrown away, peaks at {peaks}.
""",
    "policies": """
## Many policies on one operator

On a real API server, with a stand-in for the cloud. Here and below, CPU and memory are those of the operator alone.

{costs}
""",
    "backups": """
## Many backups on one operator

All servers are stand-ins. 100 backups wait for a slot, 100 fail because their Keystone is away, and the others are
Completed. [Size an installation](sizing.md) works with these figures.

{costs}

Beside a namespace that gets 8,000 broken VolumeBackups at once, a backup takes {times} times as long.
""",
    "jobs": """
## Many transfers at once

With a real API server and Job controller. Each download is slowed to 20 s, so that the slots are the limit.

{costs}
""",
    "search": """
## Finding backups in a large bank

A bank in memory with 3,000 volumes. `further claims` follows `one claim`; the others begin with a newly opened bank.

{requests}

When a GET takes 30 ms and a LIST 150 ms, one name is found in {seconds} s.
""",
    "page": """
## The web page

`cinderbank ui` with a real API server, and with Chromium, which runs already. Each volume has 20 VolumeBackups of 6.5 KiB and
two RecoveryPoints. The first rows have the names of volumes; their states need all objects.

{seconds}

Until all are read, the command takes {cpu} CPU seconds and {peak_mib} MiB.
""",
}

HOW = """
## How it was measured

<a id="where-and-when"></a>
OpenStack, Ceph, Kubernetes and MinIO are real, and share one machine with what is measured. So ratios mean more than seconds,
and a load above the number of cores makes seconds too long. The rig has no hypervisor: a device is a loop device over FUSE,
which is slower than the librbd of cinder-backup. TLS and packet loss are not measured.

Each part keeps its figures until `make bench PARTS=...` runs it again. The JSON also has volumes on NFS, Glance with its images in Ceph,
compressible data, the versions and the noise.

{runs}
"""
