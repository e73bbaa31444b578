# Where backups are kept. `kubectl get bank` must say Ready True before anything else can work; when
# it does not: kubectl get bank main -o wide
# At the site that restores: the same endpoint, bucket and prefix, a `site` of its own, and accessMode
# ReadOnly when it is never to write there.
apiVersion: cinderbank.io/v1alpha1
kind: BackupBank
metadata:
  name: main
spec:
  site: site-a               # stays for ever in every backup; two sites never share one
  s3:
    endpoint: https://s3.example.org:9000
    bucket: cinderbank       # must be there already
    prefix: backups          # may be left out
    credentialsSecretRef:
      name: bank
    # caSecretRef:           # only for a certificate authority of your own
    #   name: s3-ca          # kubectl create secret generic s3-ca --from-file=ca.crt
  # encryption:              # docs/bank-keys.md; without any of its keys the backups are lost
  #   keySecretRef:
  #     name: bank-keys      # kubectl create secret generic bank-keys --from-file=KEY-FILE
