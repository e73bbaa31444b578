from cinderbank.client.files import manifests
from cinderbank.client.move.reservations import pending_reservations
from cinderbank.client.pvc.rollbacks import RestoreHistory
from cinderbank.runs.pvc.temporary import files_job_name


def reservation(name, pvc):
    metadata = {"namespace": "team", "name": name, "uid": name}
    return {"kind": "VolumeRestore", "metadata": metadata, "spec": manifests.restore_fields(pvc)}


def test_the_volume_that_the_files_command_reserves_does_not_move():
    job = files_job_name(7)
    temporary_pvc = manifests.pvc_name(manifests.example_pod_name(job))
    history = RestoreHistory([reservation(job, temporary_pvc), reservation("recovery", "data")])
    assert list(pending_reservations(history)) == ["data"]
