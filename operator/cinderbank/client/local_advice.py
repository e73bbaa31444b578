"""Rewords the advice for a backup or restore that runs without Kubernetes, where there are no objects to edit."""

import re

LOCAL_CREDENTIALS = {"secretName": "file", "cloudName": "file"}
"""The cloudCredentialsRef of such a run."""

_PHRASES = (
    (
        r"name a Secret with one of them in the BackupBank's spec\.encryption\.keySecretRef, or its file",
        "name the file of one",
    ),
    (
        r"spec\.encryption\.plainBackups: Readable of the BackupBank \(plainBackups: true in a bank (?:configuration )?file\)",
        "plainBackups: true in the bank configuration file",
    ),
    (
        r"(?:spec\.encryption\.keySecretRef of the BackupBank|a BackupBank with spec\.encryption\.keySecretRef)",
        "keyFiles in the bank configuration file",
    ),
    (r"\b(?:in|of) a new (?:VolumeBackup|VolumeRestore|object)\b", "with --set"),
    (r"\b(?:create|make) a new (?:VolumeBackup|VolumeRestore|object)\b", "run the command again"),
    (r"\bCreate a new (?:VolumeBackup|VolumeRestore|object)\b", "Run the command again"),
    (r"\bthe BackupBank\b", "the bank configuration file"),
    (r"\bThe operator\b", "The command"),
    (r"\bthe operator\b", "the command"),
    (r"`cinderbank get points` or `cinderbank bank list`", "`cinderbank bank list`"),
    (r"`cinderbank get points`", "`cinderbank bank list`"),
)
_NEEDS_CLUSTER = re.compile(
    r"kubectl|helm|Secret|BackupBank|BankCheck|RecoveryPoint|VolumeBackup|VolumeRestore|\bPods?\b|\bJobs?\b|\bchart\b"
    r"|`cinderbank (?:init|get|describe|doctor|retry|rollback|logs|delete|schedule|support-bundle)"
)


def reword_for_local_run(text: str) -> str:
    for phrase, instead in _PHRASES:
        text = re.sub(phrase, instead, text)
    return text


def advice_without_cluster(advice: str) -> str:
    """Reword the advice, and drop the sentences that still need a cluster."""
    sentences = re.split(r"(?<=\.) (?=[A-Z`])", reword_for_local_run(advice))
    return " ".join(each for each in sentences if not _NEEDS_CLUSTER.search(each))
