# Restores a backup as a PersistentVolumeClaim (docs/restore-pvc.md describes what an administrator
# sets up first). Watch it: kubectl get vrs -w
apiVersion: cinderbank.io/v1alpha1
kind: VolumeRestore
metadata:
  name: db-data
spec:
  source:
    bank:
      bankRef:
        name: main
      backupID: 01JD0000000000000000000000   # cinderbank bank list, or status.backupID of the VolumeBackup
  cloudCredentialsRef:
    secretName: openstack
    cloudName: openstack
  target:
    persistentVolumeClaim:
      name: db-data          # is created, unless a matching unbound PVC exists
      # storageClassName: fast   # also accessModes, volumeMode, fsType; default: those of the old PVC
      reclaimPolicy: Delete  # deleting the PVC deletes the Cinder volume; Retain (default) keeps it
