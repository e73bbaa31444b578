{{- if .Values.devices.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-devices:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # one for each volume that a Job gets; restricted by an admission policy
  resources: ["persistentvolumes"]
  verbs: ["get", "create", "delete"]
- apiGroups: [""]  # whether a node is in the zone of the volume
  resources: ["nodes"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # whether the driver runs, and on which servers
  resources: ["csinodes"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # why a volume is not attached
  resources: ["volumeattachments"]
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-devices:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-devices:{{ .Release.Namespace }}
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-devices
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: ["persistentvolumeclaims"]
  verbs: ["get", "create", "delete"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-devices
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-devices
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
---
{{ include "cinderbank.volumePolicy" (list . "cinderbank-devices") }}
---
{{- /* These permissions are enough to reserve a volume, also without persistentVolumes. */}}
{{ include "cinderbank.reservationGuard" (list . "cinderbank-reservation-guard-devices") }}
{{- end }}
