# Checks once whether the backups of a bank are intact. Watch it: kubectl get bchk -w
# Intact False: kubectl get bchk all -o yaml names the damaged backups and the bytes that are lost.
apiVersion: cinderbank.io/v1alpha1
kind: BankCheck
metadata:
  name: all
spec:
  bankRef:
    name: main
  level: Existence           # Manifest, Existence, Sample (with samplePercent) or Full
  # backupID: 01JD0000000000000000000000   # only this one
