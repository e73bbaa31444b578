{{- if .Values.replaceClaims }}
# Admission policies limit these rights.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-replace-claims:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # our finalizer, which holds the old claim until none of a set is in use
  resources: ["persistentvolumeclaims"]
  verbs: ["patch"]
- apiGroups: [""]  # those that use the old claim
  resources: ["pods"]
  verbs: ["list", "delete"]
- apiGroups: [""]  # whether the new PVC would be admitted once the old one is gone
  resources: ["resourcequotas"]
  verbs: ["list"]
- apiGroups: ["apps"]  # whether their volumeClaimTemplates fit the new volume
  resources: ["statefulsets"]
  verbs: ["list"]
- apiGroups: ["apps"]  # ends the back-off of a StatefulSet that could not create Pods on the old claims
  resources: ["statefulsets/status"]
  verbs: ["patch"]
---
{{ include "cinderbank.bindWhereServed" (list . "cinderbank-replace-claims") }}
{{- end }}
