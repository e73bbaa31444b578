"""Deletes old drills for the commands that request new ones."""

from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster
from cinderbank.client.drill.history import delete_old_drills
from cinderbank.errors import CinderbankError


def tidy_up_drills(cluster: Cluster) -> None:
    """Delete the needless drills of the namespace. A failure does not change the result of the command."""
    try:
        delete_old_drills(cluster)
    except CinderbankError as error:
        say(f"Warning: the old drills of namespace {cluster.namespace} were not deleted: {error.message}.")
