"""The record of how long a ClusterBackupBank has selected a namespace, in the status of that namespace's BackupBank."""

from cinderbank.model import ApiModel, Count, ShortText, Time


class SelectionStatus(ApiModel):
    """Since when the namespace is known to be selected, and the versions of the objects that prove it."""

    since_time: Time
    """The namespace has been selected without interruption at least since this time."""
    cluster_bank_uid: ShortText
    """UID of the ClusterBackupBank."""
    cluster_bank_generation: Count
    """The last metadata.generation of the ClusterBackupBank that was seen to select the namespace."""
    namespace_version: ShortText
    """The metadata.resourceVersion of the namespace."""
