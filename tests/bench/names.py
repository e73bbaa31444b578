"""Names under which results are stored. The report finds them by these names."""

from typing import NamedTuple

FULL, INCREMENTAL, RESTORE = "backup", "incremental, nothing changed", "restore"
STORE, READ_BACK = "image into the bank", "bank to /dev/null"
PEAK = "peak memory of a backup"

FIRST_LOOK, ONE_RUN = "started, all looked at", "a run of all of them"
ALL_COMPLETED, AT_REST = "its backups are Completed", "at rest"
IN_MEMORY = "in memory"
"""Part `policies`."""
ONE_BACKUP, ALL_BEGUN, STARTED_AGAIN = "one backup, from event to end", "all begun", "started again"
"""Part `backups`, which also has AT_REST."""
ALONE, BESIDE_BROKEN = "one backup, alone", "one backup, beside the broken ones"
ALL_REFUSED, READY, AFTER_START = (
    "the remaining broken ones get their error",
    "started, until ready",
    "one backup, right after that",
)
"""Part `backups`, with two teams."""
AS_PROCESSES, AS_JOBS = "as processes", "as Kubernetes Jobs"
"""Part `jobs`."""
FIRST_ROWS, ALL_READ = "from the start of the command to the first rows", "from the start until all objects are read"
RELOAD, OTHER_LIST, SEARCH, CHANGE = (
    "load the page again",
    "another list",
    "a search",
    "a change in the cluster appears",
)
"""Part `page`."""

OWN = "cinderbank"
BASELINE = "cinderbank 0.5.0"
LAST_RELEASE = "cinderbank 0.6.0"
OWN_GLANCE = "cinderbank, Glance"
"""Part `peers`, where OWN is `transport: Device`."""
OWN_ENCRYPTED = "cinderbank, encrypted"
ZLIB, ZSTD = "cinder-backup zlib", "cinder-backup zstd"
BY_HAND = "Glance alone"
"""An image that lies ready goes up and becomes a volume: nothing of ours in it, and no bank."""
OWN_ON_CEPH, BY_HAND_ON_CEPH = "cinderbank, Glance in Ceph", "Glance alone, in Ceph"
"""The same at a site whose Glance keeps its images on the Ceph of the volumes, of clone format 2."""
CURL, RCLONE, RESTIC, BORG = "curl | curl", "rclone rcat", "restic", "borg, local folder"

OWN_WITHOUT_PATCHES = "cinderbank, patches: false"
RCLONE_32 = "rclone, 32 transfers"
CHECK, EXPORT = "full check", "export"
FAR, NEAR = "80 ms", "loopback"
"""The cases of part `far`."""

CHART_MEMORY, MORE_MEMORY = "the chart's", "four times"
MEMORY_FACTORS = {CHART_MEMORY: 1, MORE_MEMORY: 4}
SLOW = "64 KiB/s for each connection"
"""The cases of part `wide`, beside NEAR."""
RCLONE_SAME_MEMORY = "rclone with the same memory"
RESTORE_LAYERS, COPY_IN_POD = "restore with eight layers of patches", "copy of that backup, in a Pod"

WORKLOADS = ("pg_light", "pg_zipf", "pg_heavy", "system", "deleted", "trimmed")
PG_LIGHT, PG_ZIPF, PG_HEAVY, SYSTEM, DELETED, TRIMMED = WORKLOADS
"""The cases of part `nights`. The `round` of a measurement is its day; day 0 has the first backup."""
DAY, YEAR, YEAR_FIRST = "night", "restore, in a year of nights", "restore of a first backup of the same content"
YEAR_DAYS, YEAR_WORKLOADS = 365, (PG_LIGHT, PG_ZIPF, PG_HEAVY)
CHANGED_BYTES, STORED_BYTES, OBJECTS = "bytes changed", "bytes stored", "objects stored"
REQUESTS, FETCHED_BYTES = "requests", "bytes fetched"
"""What part `nights` counts."""
LOCK_CASES = ("plain", "encrypted")
PLAIN, ENCRYPTED = LOCK_CASES
"""The cases of part `locks`. The `round` of a measurement is its `DAY` or its GENERATION, from 0."""
GENERATION, DAYS, CHUNKS, PATCHED = "generation", "nights", "chunks", "chunks with patches"
RETENTION_PUTS, RETENTION_GETS, VERSION_LISTS = "retention PUTs", "retention GETs", "LISTs of versions"
NEEDED, MAX_OF_ONE, WITHOUT_LOCK = "needed objects", "most for one object", "requests without lock"
"""What part `locks` counts, beside REQUESTS."""
SMALL_FILE, READ_ALL, RANDOM_READS = "one small file", "read all", "random reads"
SERVED, EXPORTED = "bank serve", "bank export"
FILE_SYSTEMS, FILE_SYSTEMS_GIB = ("ext4", "xfs"), (10, 100)
WITH_PATCHES = "encrypted, with patches"
SERVED_CASES = (PLAIN, WITH_PATCHES)
"""Part `files`. The cases of SMALL_FILE are those of `file_system_case`."""
FLEET = "twelve volumes"
"""The case of part `fleet`."""

PROCESS_BEGAN, PROCESS_ENDED = "process began", "process ended"
"""Stages beside the phases: when the transfer's process was first and last seen."""


def file_system_case(kind: str, size_gib: int) -> str:
    return f"{kind}, {size_gib} GiB"


class Volume(NamedTuple):
    site: str
    size_gib: int
    used_percent: int


ON_CEPH = {"sparse": Volume("a", 4, 5), "half": Volume("a", 2, 50), "full": Volume("a", 2, 100)}
ON_NFS = {"nfs_sparse": Volume("b", 2, 5), "nfs_half": Volume("b", 1, 50), "nfs_full": Volume("b", 1, 100)}
LARGE = "large"
"""Shows the speed beside the fixed cost. It does not go through Glance, which takes too long."""
VOLUMES = {**ON_CEPH, LARGE: Volume("a", 8, 100), **ON_NFS}
"""The cases of part `peers`."""
OWN_CEPH, EXPORT_DIFF = "cinderbank, Ceph", "rbd export-diff"
ONE_PERCENT, ONE_DAY = "incremental, 1 % changed", "incremental, one day"
READ_BYTES, ATTEMPTS = "bytes read", "attempts"
HUGE, POSTGRESQL, EMPTY = "huge", "postgresql", "empty"
"""Part `ceph`, which also has cases of `peers` and `fleet`."""
CEPH_CASES = {
    "small": ("sparse", "half"),
    LARGE: (LARGE,),
    HUGE: (HUGE,),
    "fleet": (FLEET,),
    POSTGRESQL: (POSTGRESQL,),
    EMPTY: (EMPTY,),
}
"""The cases of part `ceph`, by the value of `--only` that selects them."""
SMALL = "small"
"""Part `standby`, which also has LARGE and PG_LIGHT. There, a RESTORE by OWN_CEPH is a failover."""
RANDOM, HALF_COMPRESSIBLE = "random", "half compressible"
"""The images of part `path`."""
IMPORT, COPY, SPARSE_TIB = "import", "cp, then sync", "sparse, 1 TiB"
"""Part `import`, which also has these two images."""
TEXT = "text"
"""The workload and the case of part `text`."""
READ_CLONE, FILL, RBD_BENCH = "reading a clone once", "first fill", "rbd bench"
CYCLE = AFTER_FAILOVER, AFTER_FAILBACK = "standby after a failover", "standby after a failback"
"""Part `delta`, which also has LARGE. There, CHANGED_BYTES is the stored size of the chunks that differ."""
AFTER_ROLLBACK = "first backup after a rollback"
ROUND_TRIPS = ("first failover and back", "second failover and back")
"""The cases of part `restored`."""
BY_SIZE, BY_USE = "by size", "by use"
"""The curves of part `growth`; each case begins with one of them."""
CLUSTER_SIZES, NAMESPACES = (20, 200), "{} namespaces"
PVCS_PER_NAMESPACE = 5
COMPARED = "{} namespaces, compared"
PVC_COUNTS = (50, 500)
ONE_NAMESPACE = "one namespace, {} PVCs"
SETUP, PLAN = "setup", "restore plan"
"""Part `cluster`, which also has ONE_RUN and AT_REST."""
SERVICES = KUBERNETES, KEYSTONE, CINDER, GLANCE, S3 = "Kubernetes", "Keystone", "Cinder", "Glance", "S3"
FROM_JOBS, TEMPORARY_VOLUMES = " from Jobs", "Temporary volumes at once"
"""The counts of part `cluster`. A service without FROM_JOBS stands for the requests of the operator."""
KUBERNETES_FROM_CLI = "Kubernetes from the CLI"
RECOVERY = "recovery"
CONFIRMED = "confirmed"
FIRST_JOB = "first Job"
"""The action and the stages of part `recovery`, which also has AT_REST and the counts of `cluster`."""

HEADLINE = {
    "large_backup": ("First backup, 8 GiB", LARGE, FULL),
    "large_incremental": ("Incremental backup, 8 GiB, 21 MiB changed", LARGE, ONE_PERCENT),
    "large_restore": ("Restore, 8 GiB", LARGE, RESTORE),
    "half_backup": ("First backup, 2 GiB, half full", "half", FULL),
    "half_restore": ("Restore, 2 GiB, half full", "half", RESTORE),
    "fleet_backup": ("First backup, twelve volumes at once", FLEET, FULL),
    "fleet_restore": ("Restore, twelve volumes at once", FLEET, RESTORE),
}
"""The title, case and action of each row of part `headline`."""
