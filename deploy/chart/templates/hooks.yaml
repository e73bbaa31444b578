{{- if .Values.hooks }}
# The permissions of deploy/hooks.yaml, in every namespace that the operator serves.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-hooks:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: ["pods"]
  verbs: ["get", "list"]
- apiGroups: [""]  # an exec over WebSocket is a GET; newer API servers also ask for create
  resources: ["pods/exec"]
  verbs: ["get", "create"]
---
{{ include "cinderbank.bindWhereServed" (list . "cinderbank-hooks") }}
{{- end }}
