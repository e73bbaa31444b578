# One backup of a PersistentVolumeClaim of the Cinder CSI driver (docs/kubernetes-volumes.md).
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackup
metadata:
  name: db-data
spec:
  source:
    persistentVolumeClaim:
      name: db-data          # kubectl get pvc; in this namespace, Bound; a Pod may use it
  cloudCredentialsRef:
    secretName: openstack    # credentials of the project in which the driver creates its volumes
    cloudName: openstack
  bankRef:
    name: main
