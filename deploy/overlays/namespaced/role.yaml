# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/rights.yaml
# The RBAC permissions of the operator in the namespaces that it serves.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-operator
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: ["cinderbank.io"]  # watch the custom resources
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies", "volumestandbys"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["cinderbank.io"]  # our finalizer; cancel and deletionPolicy of the backups that a policy has made
  resources: ["volumebackups", "volumerestores", "volumebackuppolicies", "volumestandbys"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # create and delete the backups, drills, checks and updates of policies, banks and standbys
  resources: ["volumebackups", "volumerestores", "bankchecks"]
  verbs: ["create", "delete"]
- apiGroups: ["cinderbank.io"]  # report the status
  resources: ["volumebackups/status", "volumerestores/status", "backupbanks/status", "bankchecks/status", "volumebackuppolicies/status", "volumestandbys/status"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # maintain the catalog of each bank
  resources: ["recoverypoints"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: ["cinderbank.io"]
  resources: ["recoverypoints/status"]
  verbs: ["patch"]
- apiGroups: [""]  # read Secrets that an object in the same namespace refers to; no list or watch
  resources: ["secrets"]
  verbs: ["get"]
- apiGroups: [""]  # PVCs that a spec names or a policy selects; PersistentVolumes: persistent-volumes.yaml
  resources: ["persistentvolumeclaims"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: [""]  # detect the deletion of a namespace, which must not delete backups
  resources: ["namespaces"]
  verbs: ["get"]
- apiGroups: ["apiextensions.k8s.io"]  # the same for a CRD (with only a RoleBinding, API discovery is used instead)
  resources: ["customresourcedefinitions"]
  resourceNames: ["volumebackups.cinderbank.io", "volumerestores.cinderbank.io", "volumestandbys.cinderbank.io"]
  verbs: ["get"]
- apiGroups: ["events.k8s.io"]
  resources: ["events"]
  verbs: ["create"]
---
# Source: cinderbank/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-operator
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-operator
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
