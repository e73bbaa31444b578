"""Calculates the size and the tables of the qcow2 image that a restore sends, before it starts. Pure functions.

Cinder refuses an image that is larger than the volume, and the qcow2 image of a full volume is.
"""

CLUSTER_BYTES = 64 * 1024
CLUSTER_CHOICES = (16 * 1024, 32 * 1024, CLUSTER_BYTES)
"""For chunks of 1 MiB, of 2 MiB, and of the larger sizes that a BackupBank may request."""
REFCOUNT_BYTES = 2
SECTOR_BYTES = 512
"""The size of a qcow2 image is a multiple of this."""


def qcow2_cluster_bytes(chunk_bytes: int) -> int:
    """How many bytes one bit of an allocation map stands for, within the usual sizes (at least 512)."""
    return max(SECTOR_BYTES, min(CLUSTER_BYTES, chunk_bytes // 64))


def tables_of(size_bytes: int, cluster_bytes: int = CLUSTER_BYTES) -> int:
    """Number of L2 tables of a volume of this size if all of them exist."""
    return -(-size_bytes // (cluster_bytes * (cluster_bytes // 8)))


def refcount_clusters(other_clusters: int, cluster_bytes: int = CLUSTER_BYTES) -> tuple[int, int]:
    """Clusters of the refcount table, and of refcount blocks, for an image with this many other clusters. They also
    count themselves."""
    table = blocks = 0
    while True:
        total = other_clusters + table + blocks
        needed_blocks = -(-total * REFCOUNT_BYTES // cluster_bytes)
        needed_table = -(-needed_blocks * 8 // cluster_bytes)
        if (needed_table, needed_blocks) == (table, blocks):
            return table, blocks
        table, blocks = needed_table, needed_blocks


def qcow2_length_bytes(size_bytes: int, data_clusters: int, tables: int, cluster_bytes: int = CLUSTER_BYTES) -> int:
    """The exact size of an image with `data_clusters` clusters in `tables` L2 tables."""
    l1_clusters = -(-tables_of(size_bytes, cluster_bytes) * 8 // cluster_bytes)
    other = 1 + l1_clusters + tables + data_clusters
    return (other + sum(refcount_clusters(other, cluster_bytes))) * cluster_bytes


def max_qcow2_length_bytes(size_bytes: int, data_bytes: int) -> int:
    """The largest possible qcow2 image of a volume of `size_bytes`, whatever the chunk size of the bank.

    `data_bytes` is what the bits in the allocation maps of its chunks stand for together, or more.
    """

    def longest(cluster: int) -> int:
        clusters = -(-min(data_bytes, size_bytes) // cluster)
        tables = min(tables_of(size_bytes, cluster), clusters)
        return qcow2_length_bytes(size_bytes, clusters, tables, cluster)

    return max(longest(cluster) for cluster in CLUSTER_CHOICES)
