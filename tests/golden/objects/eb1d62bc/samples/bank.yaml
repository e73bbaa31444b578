# The backup repository. `kubectl get bank` must show Ready True before anything else works.
# If it does not: kubectl get bank main -o wide
# A site that restores uses the same endpoint, bucket and prefix, and its own `site`. Set its accessMode to
# ReadOnly if it must never write to the bank.
apiVersion: cinderbank.io/v1alpha1
kind: BackupBank
metadata:
  name: main
spec:
  site: site-a               # stored permanently in every backup; each site needs its own name
  s3:
    endpoint: https://s3.example.org:9000
    bucket: cinderbank       # must exist already
    prefix: backups          # optional
    credentialsSecretRef:
      name: bank
    # caSecretRef:           # only for a private certificate authority
    #   name: s3-ca          # kubectl create secret generic s3-ca --from-file=ca.crt
  maintenance:
    check:
      interval: 168h         # a BankCheck every week
      level: Sample          # reads the stored data; Existence, the default, only checks that it exists
      samplePercent: 10      # each check continues where the last one ended
  # encryption:              # docs/encryption.md; without any of its keys the backups are lost
  #   keySecretRef:
  #     name: bank-keys      # kubectl create secret generic bank-keys --from-file=KEY-FILE
