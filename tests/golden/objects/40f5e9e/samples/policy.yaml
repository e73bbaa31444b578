# Every night a backup of each volume that carries the metadata backup=nightly. docs/policies.md
# How it goes: kubectl get vbp; kubectl describe vbp nightly
# Its backups: kubectl get vbk -l cinderbank.io/policy=nightly
# Run it now:  kubectl patch vbp nightly --type merge -p '{"spec":{"trigger":"before the upgrade"}}'
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackupPolicy
metadata:
  name: nightly
spec:
  schedule: "30 2 * * *"
  timeZone: Etc/UTC          # such as Europe/Paris
  jitter: 30m                # each policy at a time of its own within half an hour
  startingDeadline: 6h       # later than that, a run is missed rather than made up for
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
    every: 7                 # of each volume about every seventh backup is restored, compared and deleted again
  verify:
    schedule: "0 5 * * SUN"  # BankChecks of the bank
    samplePercent: 10        # each reads the part after the last one's
  retention:
    keepLast: 3
    keepDaily: 7
    keepWeekly: 4
    keepMonthly: 6
    dryRun: true             # look at status.retention.preview first; then take this out
