{{- if .Values.persistentVolumes }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-watch-claims:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # new PVCs that name a policy; without this permission, the operator lists them every two minutes
  resources: ["persistentvolumeclaims"]
  verbs: ["watch"]
- apiGroups: [""]  # which PVCs share a Pod, once for each run; without this permission, they are backed up ungrouped
  resources: ["pods"]
  verbs: ["list"]
---
{{ include "cinderbank.bindWhereServed" (list . "cinderbank-watch-claims") }}
{{- end }}
