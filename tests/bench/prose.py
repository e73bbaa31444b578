"""The fixed texts of docs/benchmarks.md."""

from __future__ import annotations

from tests.bench import names

HEAD = """
# Benchmarks

Written by `make bench`; change the bench, not this file. Ratios are seconds of the other by seconds of
ours: above 1 cinderbank is faster. benchmarks.json has the same with every single measurement, and says why a figure
is missing. Each part is of the commit that it names, so it may not hold for later code.
"""

AGAINST = """
## Against cinder-backup

<a id="which-is-faster-and-the-targets"></a>
[The whole job](#the-whole-job-against-cinder-backup-with-its-s3-driver) has the volumes, the method and the seconds.
"""

WHERE = """
## Where and when

Each part keeps its figures until it is run again, so compare times only within a part. `backups` and `jobs` mostly
wait: a load average above the number of cores means that the machine was busy with other work, and that their seconds
are higher than on a quiet machine. Both run once, whatever `rounds` says. A `+` marks a commit with local changes.
"""

PARTS_PROSE = {
    "peers": """
## The whole job, against cinder-backup with its S3 driver

The same volume, S3 server and machine, by turns; which tool begins changes from round to round. `cinderbank` is
`transport: Auto`, which chooses `Device` here. `cinderbank, Glance` is `transport: Glance`, which Auto uses where it
cannot attach volumes. In benchmarks.json their ratios have `_device` and `_glance` in the name.

Our time is from `kubectl apply` until the object is `Completed`. It includes the snapshot, the temporary volume, the
start of a Job on a real node, and all clean-up. cinder-backup's time is from the request until backup and volume are
`available`, looked at every 0.25 s. `zlib` is how Cinder ships it. The volume is detached, so cinder-backup reads it
without a snapshot. For an incremental backup both read and hash the whole volume: of cinder-backup's drivers, the one
for Ceph asks what has changed, and the one for S3 does not.

**Expect Device to be faster than Glance for a volume with several GiB of data, and slower for a nearly empty one.**

- Device has a fixed cost. The kubelet reports which volumes it uses only every 10 s (`nodeStatusUpdateFrequency`, left
  at its default). The Pod's start and the detach each wait for that, so two equal runs can differ by 10 s or more.
- Glance has a cost for each byte, which goes through Cinder, Glance's hashes and Glance's store. Each turn begins with
  an empty bank, so the first backup travels as VDI, which is the slower format for a full volume.

The rig has no hypervisor. A device on Ceph is a loop device over FUSE and librbd, which reads more slowly than librbd
alone, as cinder-backup uses it. The NFS share is a local folder, and there Cinder copies a snapshot to make a volume of it.

A restore of a full volume through Glance travels raw: as qcow2 it would be longer than the volume, which Cinder refuses.
In the rows `cinderbank, Glance`, Glance keeps its images in files. So the data is written twice: into Glance, and by
Cinder from there into the new volume.

CPU s and peak MiB are those of our transfer process and of the cinder-backup service.
""",
    "path": """
## The data path alone

Out of a real Glance, by HTTP, into the S3 server, and back from there into nothing. All get the same
image from the same place. `curl | curl` does no work: it is what Glance and the S3 server can do.
restic always encrypts, so it is compared with ours encrypted; borg has no S3 and writes into a folder,
which spares it the S3 server. Ours hashes, finds zeros, compresses, and compares the image with the
hash that Glance has; its time includes the start of Python.
""",
    "growth": """
## Growth

One backup and one restore for each, through Glance: the curve counts here, not the point.
""",
    "memory": """
## Memory

A backup of a volume that exists only as a pattern (2/5 zeros, 2/5 text, 1/5 noise), whose chunks are
thrown away: all that grows would be ours.
""",
    "policies": """
## Many policies on one operator

A real operator on a real API server; its cloud is an HTTP server that knows a token and a list of volumes. `at rest`
is long enough for one look at every policy and one list of everything. Writes are what the API server has
counted for our kinds and Events, without those of the bench. Without a bank, the backups of a run say so and wait;
then the bench itself writes that they are Completed.
`in memory` is the policies' own code alone (seconds are CPU seconds, without the stand-ins for API server and
cloud): it has the deletes of retention, each of which is proven in the bank before.
""",
    "search": """
## Finding backups in a large bank

The bank is a stand-in in memory with 3,000 volumes, all backed up equally often. It answers with pages of 1,000 keys, as S3
does, and counts requests. Each row is run once, and begins with a newly opened bank, except `further claims`, which follows `one claim`.
`--all` is what the command asks of the bank without Kubernetes to choose the backups: the volumes, their history, and one search
for each. The check of each chosen backup's chunks, and the requests to the cloud, come on top.
Peak memory is by how much the process grows (VmHWM), without the buffers of HTTP. In the row with seconds a GET takes 30 ms
and a LIST 150 ms; it includes the work of the stand-in, and the wait for a core at the load shown above. A search may take 60 s.
""",
    "backups": """
## Many backups on one operator

A real operator; API server, cloud and S3 store are stand-ins that answer at once, so this part needs no rig. 100
VolumeBackups wait for one of two transfer slots, 100 fail because their Keystone is away, and all others are Completed.
`started again` ends when every unfinished one was looked at. `at rest` has one list of everything; each minute or so a
transfer gives up its slot, and those that wait are told. [Size an installation](sizing.md) works with these figures.

`two teams`: the operator watches the whole cluster. One namespace makes three backups, one after the other. Then another
namespace gets 8,000 VolumeBackups at once that name a missing Secret, and the first makes three more backups while the
operator works through them. Then 8,000 Completed ones are added, and the operator is started with all 16,000.
CPU s and peak MiB are of the operator alone, without its transfers. It may send 100 requests a second to the cloud
(the default is 10).
""",
    "jobs": """
## Many transfers at once

The same backups, created at once: with the two slots of an operator that runs transfers as its own processes, and with a
slot for each as Kubernetes Jobs. API server and Job controller are real. Cloud and S3 store are stand-ins, and so is the
node: it runs each Pod as a process on this machine. Each download of an image is slowed to 20 s, so that the slots are
the limit and not the cores. This shows that slots are used and what they cost the operator, not the throughput of many
nodes. CPU s and peak MiB are of the operator alone.
""",
}

TOOLS_PROSE = {
    names.OWN_ON_CEPH: f"""
`{names.OWN_ON_CEPH}`: Glance's images lie in the Ceph of the volumes, as in most clouds on Ceph. A full volume
is written once, into Glance; Cinder clones it. These rows are of Ceph's clone format 2 (`require_min_compat_client`
mimic or later). Only raw images are cloned: sparse and half volumes travel as qcow2, which Cinder converts there too.
Glance is switched between files and Ceph, and warmed up, outside of the times.
""",
    names.BY_HAND: f"""
`{names.BY_HAND}`: an image that lies ready as a file is uploaded and a volume made of it, with no bank, no check and no
operator. No restore through Glance can be faster.
""",
}
"""Each is shown if the results have rows of that tool."""

HOW = """
## How it was measured

- The rig of the tests: real Keystone, Glance, Cinder (RBD on one Ceph OSD), Nova, Kubernetes, MinIO,
  all on this one machine and its one disk. They share its cores with what is measured, so absolute
  times mean little elsewhere; ratios of the same run mean more.
- Volumes hold random, incompressible data in pieces of 1 MiB, scattered with a fixed seed.
  Text in images is words by Zipf's law (some 4 : 1 by zstd); no piece comes twice.
- Medians over the rounds; with several rounds also the least and the most. In the first round, every restored volume but the large one is
  compared with the source.
- Before the first round ours and cinder-backup make a small backup that is not measured, and ours a restore. So the
  node has the image, and the services are warm.
- CPU is user and system time. Ours and cinder-backup's is read from /proc ten times a second; that of a
  pipe of commands is what wait4 says. `machine's CPU s` is all processes together, without niced ones.
- Peak memory is VmHWM, added up over the processes of a tool that were there at once.
- Noise: a fixed piece of work (SHA-256, zlib, copies) is timed before, between and after all of it.
  Spread is (most - least) by median. When it is large, so is the error of all the other numbers.
- Not measured: the throughput of more than one volume at a time, a store that is far away, TLS.
"""
