# At a recovery site, keeps volumes up to date with the backups of another site. Watch it: kubectl get vsb -w
# It needs the Ceph or the Device transport. A restore in this namespace takes its volumes: docs/standby.md
apiVersion: cinderbank.io/v1alpha1
kind: VolumeStandby
metadata:
  name: other-site
spec:
  bankRef:
    name: main               # may be ReadOnly
  site: other-site           # spec.site of the BackupBank that writes the backups
  cloudCredentialsRef:
    secretName: openstack
    cloudName: openstack
  selector:                  # default: all volumes of that site
    volumes: [db]
    # namespaces: [shop]     # all PVCs of these namespaces
  # maxLag: 2h               # Ready is False while the data is older
  # deletionPolicy: Delete   # deletes the standby volumes with this object
