{{- define "cinderbank.apart" -}}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: cinderbank
            app.kubernetes.io/component: operator
{{- end -}}
# Leader election. Only the holder of the Lease `cinderbank-operator` is active, even during a rolling update.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-lease
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: ["coordination.k8s.io"]  # the create verb cannot be limited to a name
  resources: ["leases"]
  verbs: ["create"]
- apiGroups: ["coordination.k8s.io"]
  resources: ["leases"]
  resourceNames: ["cinderbank-operator"]
  verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-lease
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-lease
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
{{- if gt (int .Values.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow  # a Pod that does not work must not keep a node from being drained
  selector:
    matchLabels:
      app.kubernetes.io/name: cinderbank
      app.kubernetes.io/component: operator
{{- end }}
