# Backs up a PersistentVolumeClaim (PVC) of the Cinder CSI driver (docs/kubernetes-volumes.md).
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackup
metadata:
  name: db-data
spec:
  source:
    persistentVolumeClaim:
      name: db-data          # a Bound PVC in this namespace; it may be in use
  cloudCredentialsRef:
    secretName: openstack    # credentials of the project in which the driver creates its volumes
    cloudName: openstack
  bankRef:
    name: main
