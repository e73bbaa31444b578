# Backs up one volume. Watch it: kubectl get vbk -w
# If it is stuck: kubectl get vbk db -o wide; kubectl events --for volumebackup/db
# Stop it: kubectl patch vbk db --type merge -p '{"spec":{"cancel":true}}'
# To back up another volume without editing this file:
#   kubectl patch --local -f backup.yaml --type merge -o yaml \
#     -p '{"metadata":{"name":"web"},"spec":{"source":{"volumeID":"..."}}}' | kubectl create -f -
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackup
metadata:
  name: db
spec:
  source:
    volumeID: 00000000-0000-0000-0000-000000000000  # openstack volume list; the volume may be in use
  cloudCredentialsRef:
    secretName: openstack
    cloudName: openstack
  bankRef:
    name: main
  description: before the upgrade
  deletionPolicy: Retain     # deleting this object keeps the backup; Delete would delete it, too
