"""Lets a volume move that is only reserved at the source. The move creates its PVC there, because a ClusterBackupBank
backs up no volume without one. From then on it is a PVC like any other. Pure functions."""

from cinderbank.api.run_status import PvcStatus
from cinderbank.api.view import or_empty
from cinderbank.api.volume_restore import PlanStatus
from cinderbank.client.advice import is_reserved
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.kube.objects import Raw
from cinderbank.kube.pvc.client import pvc_body
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.runs.pvc.interface import NewPvc, PvcVolume
from cinderbank.runs.pvc.temporary import is_files_pvc_name
from cinderbank.text.mappings import deep_merge, value_at


def is_pending(restore: PvcRestore) -> bool:
    """Return True if a restore has reserved a volume for its PVC, or is still going to."""
    if restore.view.spec.dry_run or restore.has_ended or restore.is_given_up:
        return False
    if is_files_pvc_name(restore.pvc):
        return False  # `cinderbank files` only reads this copy of a backup, and Kubernetes deletes it
    return restore.target.mode is PvcMode.RESERVE


def pending_reservations(history: RestoreHistory) -> dict[str, PvcRestore]:
    """Return them by PVC. Of two for one PVC, a finished one counts."""
    pending = sorted(filter(is_pending, history.by_name.values()), key=lambda each: is_reserved(each.raw))
    return {each.pvc: each for each in pending}


def pvc_for(reservation: PvcRestore) -> Raw:
    """Return the PVC that takes a reserved volume, as its restore would create it in the mode Create."""
    view = reservation.view
    size_gib = or_empty(view.status.plan, PlanStatus).size_gib
    pvc = PvcStatus.read(value_at(reservation.raw, "status.persistentVolumeClaim"), reservation.title)
    wanted = NewPvc(pvc.to(PvcVolume), size_gib, view.metadata.uid)
    return deep_merge(pvc_body(wanted), {"metadata": {"namespace": view.metadata.namespace}})
