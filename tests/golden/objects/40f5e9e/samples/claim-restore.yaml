# One new volume as a claim that Pods can use (docs/kubernetes-volumes.md, which tells what an administrator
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
      backupID: 01JD0000000000000000000000   # cinderbank bank ls, or status.backupID of the VolumeBackup
  cloudCredentialsRef:
    secretName: openstack
    cloudName: openstack
  target:
    persistentVolumeClaim:
      name: db-data          # is made; one that is there, unbound, and fits is used
      # storageClassName: fast   # and accessModes, volumeMode, fsType: as they were when left out
      reclaimPolicy: Delete  # deleting the claim deletes the Cinder volume; Retain (default) keeps it
