# Backs up each volume with the metadata backup=nightly, every night. docs/policies.md
# Its status:  kubectl get vbp; kubectl describe vbp nightly
# Its backups: kubectl get vbk -l cinderbank.io/policy=nightly
# Run it now:  kubectl patch vbp nightly --type merge -p '{"spec":{"trigger":"before the upgrade"}}'
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackupPolicy
metadata:
  name: nightly
spec:
  schedule: "30 2 * * *"
  timeZone: Etc/UTC          # such as Europe/Paris
  jitter: 30m                # spreads the starts of policies over half an hour
  startingDeadline: 6h       # a run that cannot start within this time is skipped
  rpo: 26h
  selector:
    metadata:
      backup: nightly        # openstack volume set --property backup=nightly VOLUME
  template:
    spec:
      cloudCredentialsRef:
        secretName: openstack
        cloudName: openstack
      bankRef:
        name: main
  drill:
    interval: 168h           # a weekly restore test of each volume, into a scratch volume
  retention:
    keepLast: 3
    keepDaily: 7
    keepWeekly: 4
    keepMonthly: 6
    dryRun: true             # check status.retention.preview first, then remove this line
