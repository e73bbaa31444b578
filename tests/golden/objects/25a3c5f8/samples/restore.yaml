# One new volume from one backup. Watch it: kubectl get vrs -w; the new volume's id is in the column
# Restored-Volume (status.volumeID) and is to be used once the phase is Completed.
# It runs once and never touches the old volume. Deleting this object leaves the new volume alone.
apiVersion: cinderbank.io/v1alpha1
kind: VolumeRestore
metadata:
  name: db
spec:
  source:
    backupRef:               # a VolumeBackup in this namespace
      name: db
    # bank:                  # at another site, or when the object is gone (instead of backupRef)
    #   bankRef:
    #     name: main
    #   backupID: 01JD0000000000000000000000   # status.backupID of the VolumeBackup
    #   selector:            # instead of backupID: the newest matching backup, docs/restore.md
    #     volumeName: db
    #     asOf: "2026-11-22T12:00:00Z"
    # recoveryPointRef:      # or one of kubectl get rp
    #   name: ...
  cloudCredentialsRef:
    secretName: openstack
    cloudName: openstack
  target:
    name: db-restored
    # volumeType: ssd        # a type of this site; default: the old type, or else the cloud's default
    # availabilityZone: nova
    # sizeGiB: 20            # at least that of the old volume
