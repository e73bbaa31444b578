{{- if .Values.crds }}
# Roles for users. They aggregate into the built-in roles view, edit and admin, so anyone who may view or edit a
# namespace has the same access to its cinderbank resources. Only the operator writes the status.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-view
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: ["cinderbank.io"]
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies", "volumestandbys", "recoverypoints"]
  verbs: ["get", "list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-edit
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: ["cinderbank.io"]
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies", "volumestandbys"]
  verbs: ["create", "update", "patch", "delete", "deletecollection"]
- apiGroups: ["cinderbank.io"]  # only the operator writes RecoveryPoints, and it recreates deleted ones
  resources: ["recoverypoints"]
  verbs: ["delete", "deletecollection"]
{{- end }}
