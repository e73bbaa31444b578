{{- if .Values.persistentVolumes }}
# PersistentVolumes belong to no namespace, so no Role can grant these.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-persistent-volumes:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # get: find the Cinder volume of a PVC; create, delete: restored volumes
  resources: ["persistentvolumes"]
  verbs: ["get", "create", "delete"]
- apiGroups: [""]  # whether the driver's nodes know the zone of a new volume
  resources: ["nodes"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # what the driver would give a new volume: type, secrets, mount options, reclaim policy
  resources: ["storageclasses"]
  verbs: ["get"]
---
{{ include "cinderbank.bindEverywhere" (list . "cinderbank-persistent-volumes") }}
---
{{ include "cinderbank.volumePolicy" (list . "cinderbank-persistent-volumes") }}
---
{{ include "cinderbank.reservationGuard" (list . "cinderbank-reservation-guard") }}
{{- end }}
