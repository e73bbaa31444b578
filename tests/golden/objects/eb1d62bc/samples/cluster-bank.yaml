# Backs up the PVCs of all selected namespaces, and lets teams restore their own without credentials.
# It needs the chart's value clusterBanks=true, or deploy/cluster-banks.yaml. See docs/cluster-bank.md.
# Create both Secrets in the operator's namespace. Then check the result: kubectl get cbank -o wide
apiVersion: cinderbank.io/v1alpha1
kind: ClusterBackupBank
metadata:
  name: cluster
spec:
  bank:
    site: site-a             # stored permanently in every backup; each site needs its own name
    s3:
      endpoint: https://s3.example.org:9000
      bucket: cinderbank     # must exist already
      prefix: cluster        # each namespace gets the bank cluster/NAMESPACE; the prefix must not be a bank itself
      credentialsSecretRef:
        name: bank           # bank-secret.yaml
  cloudCredentialsRef:       # for the OpenStack project of the Cinder CSI driver
    secretName: openstack    # openstack-secret.yaml
    cloudName: openstack
  namespaceSelector: {}      # all namespaces except the operator's
  policy:                    # for the PVCs that no policy of a team backs up in time
    schedule: "0 2 * * *"
    retention:
      keepDaily: 7
      keepWeekly: 4
