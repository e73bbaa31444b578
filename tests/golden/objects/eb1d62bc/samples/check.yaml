# Checks once whether the backups of a bank are intact. Watch it: kubectl get bchk -w
# If Intact is False, `kubectl get bchk all -o yaml` lists the damaged backups and the lost byte ranges.
apiVersion: cinderbank.io/v1alpha1
kind: BankCheck
metadata:
  name: all
spec:
  bankRef:
    name: main
  level: Existence           # Manifest, Existence, Sample (with samplePercent) or Full
  # backupID: 01JD0000000000000000000000   # checks only this backup
