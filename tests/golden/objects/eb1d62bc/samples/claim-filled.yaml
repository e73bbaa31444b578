# A PVC that is populated from the newest backup of a PVC with the same namespace and name (docs/restore-pvc.md).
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
    name: nightly            # the policy provides the bank and the credentials
