# Apply with persistent-volumes.yaml, for ClusterBackupBanks (docs/cluster-bank.md).
# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/cluster-banks.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-cluster-banks:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: ["cinderbank.io"]  # patch: our finalizer
  resources: ["clusterbackupbanks"]
  verbs: ["get", "list", "watch", "patch"]
- apiGroups: ["cinderbank.io"]
  resources: ["clusterbackupbanks/status"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # the bank and the default policy of each namespace
  resources: ["backupbanks", "volumebackuppolicies"]
  verbs: ["create", "delete"]
- apiGroups: ["cinderbank.io"]  # revert edits of a bank; set an omitted bankRef (the main role covers the other kinds)
  resources: ["backupbanks", "bankchecks"]
  verbs: ["patch"]
- apiGroups: [""]  # spec.namespaceSelector
  resources: ["namespaces"]
  verbs: ["list", "watch"]
- apiGroups: [""]  # which namespace owns a volume, and how much storage it may have
  resources: ["persistentvolumes", "resourcequotas"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # the volume types that teams may use
  resources: ["storageclasses"]
  verbs: ["list"]
---
# Source: cinderbank/templates/cluster-banks.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-cluster-banks:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-cluster-banks:cinderbank-system
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
