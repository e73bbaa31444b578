{{- if .Values.clusterBanks }}
{{- if not .Values.persistentVolumes }}
{{- fail "clusterBanks needs persistentVolumes=true" }}
{{- end }}
{{- if .Values.namespaces }}
{{- fail "clusterBanks cannot be combined with namespaces: use spec.namespaceSelector of the ClusterBackupBank" }}
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-cluster-banks:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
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
{{ include "cinderbank.bindEverywhere" (list . "cinderbank-cluster-banks") }}
{{- end }}
