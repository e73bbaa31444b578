# A claim that is filled from the newest backup of a claim with its namespace and name (docs/kubernetes-volumes.md).
# It stays Pending if there is none, unless the policy has spec.restore.emptyIfNone. Watch it: kubectl describe pvc uploads
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: uploads
spec:
  storageClassName: cinder   # a class of cinder.csi.openstack.org: kubectl get storageclass
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi
  dataSourceRef:
    apiGroup: cinderbank.io
    kind: VolumeBackupPolicy
    name: nightly            # it has the bank and the credentials
