# One backup of the volume that a claim of the Cinder CSI driver has (docs/kubernetes-volumes.md).
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackup
metadata:
  name: db-data
spec:
  source:
    persistentVolumeClaim:
      name: db-data          # kubectl get pvc; in this namespace, Bound; a Pod may use it
  cloudCredentialsRef:
    secretName: openstack    # of the project that the driver makes its volumes in
    cloudName: openstack
  bankRef:
    name: main
