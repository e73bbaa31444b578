{{- if (.Values.webIdentity).roles -}}
# The subject of the token with which Jobs assume roles. It has no permissions in Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cinderbank-job
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
{{ end -}}
# The template for the Pods of Jobs. The operator adds the arguments and the Job's Secret.
apiVersion: v1
kind: PodTemplate
metadata:
  name: cinderbank-job
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
template:
  metadata:
    {{- /* Keep autoscalers from evicting a transfer, which would read its whole volume again. A manual drain still evicts it. */}}
    {{- $annotations := dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "false" "karpenter.sh/do-not-disrupt" "true" }}
    {{- include "cinderbank.podMetadata" (list . "jobs" "job" $annotations) | nindent 4 }}
  spec:
    restartPolicy: Never
    automountServiceAccountToken: false
    {{- if (.Values.webIdentity).roles }}
    serviceAccountName: cinderbank-job
    {{- end }}
    {{- include "cinderbank.pod" . | nindent 4 }}
    topologySpreadConstraints:  # the scheduler does not see that transfers share the network of their node
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: cinderbank
          app.kubernetes.io/component: job
    {{- with .Values.jobs.placement }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    containers:
    - name: job
      args: ["job"]
      {{- include "cinderbank.container" . | nindent 6 }}
      {{- with include "cinderbank.env" . | trim }}
      env: {{- . | nindent 6 }}
      {{- end }}
      resources: {{- toYaml .Values.jobs.resources | nindent 8 }}
---
# Permissions in the operator's own namespace, for Jobs, their related objects, and bookkeeping.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-jobs
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: ["podtemplates"]
  resourceNames: ["cinderbank-job"]
  verbs: ["get"]
- apiGroups: ["batch"]
  resources: ["jobs"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: [""]  # delete: a Pod whose node is lost
  resources: ["pods"]
  verbs: ["list", "delete"]
- apiGroups: [""]  # read the progress of a Job
  resources: ["pods/log"]
  verbs: ["get"]
- apiGroups: [""]  # the task and credentials of a Job; deleted with the Job
  resources: ["secrets"]
  verbs: ["get", "create", "patch"]  # patch: S3 credentials that are renewed while it runs
- apiGroups: [""]  # what deleted namespaces have left in a cloud
  resources: ["configmaps"]
  verbs: ["list", "create", "delete"]
- apiGroups: [""]  # how many backups and restores are not finished
  resources: ["configmaps"]
  resourceNames: ["cinderbank-running"]
  verbs: ["patch"]
- apiGroups: ["events.k8s.io"]  # list: why a Job gets no Pod
  resources: ["events"]
  verbs: ["create", "list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-jobs
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-jobs
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
