# Restores one backup into a new volume. Watch it with `kubectl get vrs -w`. The column Restored-Volume
# (status.volumeID) shows the ID of the new volume, which you can use once the phase is Completed. The restore runs once
# and never changes the original volume. Deleting this object keeps the new volume.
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
    # recoveryPointRef:      # or a RecoveryPoint from `kubectl get rp`
    #   name: ...
  cloudCredentialsRef:
    secretName: openstack
    cloudName: openstack
  target:
    name: db-restored
    # volumeType: ssd        # a type of this site; default: the old type, or else the cloud's default
    # availabilityZone: nova
    # sizeGiB: 20            # at least that of the old volume
