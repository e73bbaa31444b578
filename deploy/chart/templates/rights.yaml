# What the operator may do in the namespaces that it serves, and why.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-operator:{{ .Release.Namespace }}  # each operator of a cluster has its own
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: ["cinderbank.io"]  # read what is asked
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["cinderbank.io"]  # our finalizer; cancel and deletionPolicy of the backups that a policy has made
  resources: ["volumebackups", "volumerestores", "volumebackuppolicies"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # what policies and banks make (backups, drills, checks) and delete again
  resources: ["volumebackups", "volumerestores", "bankchecks"]
  verbs: ["create", "delete"]
- apiGroups: ["cinderbank.io"]  # tell how it goes
  resources: ["volumebackups/status", "volumerestores/status", "backupbanks/status", "bankchecks/status", "volumebackuppolicies/status"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # mirrors of what a bank holds, made and removed by the operator alone
  resources: ["recoverypoints"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: ["cinderbank.io"]
  resources: ["recoverypoints/status"]
  verbs: ["patch"]
- apiGroups: [""]  # by the name that an object of the same namespace says; never list, never watch
  resources: ["secrets"]
  verbs: ["get"]
- apiGroups: [""]  # claims that a spec names or a policy selects; PersistentVolumes: persistent-volumes.yaml
  resources: ["persistentvolumeclaims"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: [""]  # a namespace that is being torn down never takes bank data along
  resources: ["namespaces"]
  verbs: ["get"]
- apiGroups: ["apiextensions.k8s.io"]  # nor does a CRD (a RoleBinding cannot grant this: discovery tells)
  resources: ["customresourcedefinitions"]
  resourceNames: ["volumebackups.cinderbank.io", "volumerestores.cinderbank.io"]
  verbs: ["get"]
- apiGroups: ["events.k8s.io"]
  resources: ["events"]
  verbs: ["create"]
---
{{ include "cinderbank.bindWhereServed" (list . "cinderbank-operator") }}
