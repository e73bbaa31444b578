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
    """Return the cluster size: the bytes per bit of a chunk's allocation map, limited to 512 bytes to 64 KiB."""
    return max(SECTOR_BYTES, min(CLUSTER_BYTES, chunk_bytes // 64))


def max_l2_tables(size_bytes: int, cluster_bytes: int = CLUSTER_BYTES) -> int:
    return -(-size_bytes // (cluster_bytes * (cluster_bytes // 8)))


def refcount_clusters(other_clusters: int, cluster_bytes: int = CLUSTER_BYTES) -> tuple[int, int]:
    """Return how many clusters the refcount table and the refcount blocks need. They also count themselves."""
    table = blocks = 0
    while True:
        total = other_clusters + table + blocks
        needed_blocks = -(-total * REFCOUNT_BYTES // cluster_bytes)
        needed_table = -(-needed_blocks * 8 // cluster_bytes)
        if (needed_table, needed_blocks) == (table, blocks):
            return table, blocks
        table, blocks = needed_table, needed_blocks


def qcow2_length_bytes(size_bytes: int, data_clusters: int, tables: int, cluster_bytes: int = CLUSTER_BYTES) -> int:
    """Return the exact size of an image with `data_clusters` clusters in `tables` L2 tables."""
    l1_clusters = -(-max_l2_tables(size_bytes, cluster_bytes) * 8 // cluster_bytes)
    other = 1 + l1_clusters + tables + data_clusters
    return (other + sum(refcount_clusters(other, cluster_bytes))) * cluster_bytes


def max_qcow2_length_bytes(size_bytes: int, data_bytes: int) -> int:
    """Return the largest possible qcow2 image size for a volume of `size_bytes`, whatever the bank's chunk size.
    `data_bytes` is at least the total that the allocation maps of its chunks mark as used."""

    def max_length_bytes(cluster: int) -> int:
        clusters = -(-min(data_bytes, size_bytes) // cluster)
        tables = min(max_l2_tables(size_bytes, cluster), clusters)
        return qcow2_length_bytes(size_bytes, clusters, tables, cluster)

    return max(max_length_bytes(cluster) for cluster in CLUSTER_CHOICES)
