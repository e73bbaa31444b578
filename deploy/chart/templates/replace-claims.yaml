{{- if .Values.replaceClaims }}
# Admission policies restrict these permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-replace-claims:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # set the finalizer that holds the old PVC until no PVC of the set is in use
  resources: ["persistentvolumeclaims"]
  verbs: ["patch"]
- apiGroups: [""]  # restart the Pods that use the old PVC
  resources: ["pods"]
  verbs: ["list", "delete"]
- apiGroups: [""]  # whether the new PVC would be admitted once the old one is gone
  resources: ["resourcequotas"]
  verbs: ["list"]
- apiGroups: ["apps"]  # whether their volumeClaimTemplates fit the new volume
  resources: ["statefulsets"]
  verbs: ["list"]
- apiGroups: ["apps"]  # ends the back-off of a StatefulSet that could not create Pods on the old PVCs
  resources: ["statefulsets/status"]
  verbs: ["patch"]
---
{{ include "cinderbank.bindWhereServed" (list . "cinderbank-replace-claims") }}
{{- end }}
