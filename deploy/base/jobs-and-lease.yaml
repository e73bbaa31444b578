# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/running.yaml
# The operator records the number of unfinished backups and restores, and of ClusterBackupBanks, here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cinderbank-running
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
---
# Source: cinderbank/templates/jobs.yaml
# Permissions in the operator's own namespace, for Jobs, their related objects, and bookkeeping.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-jobs
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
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
# Source: cinderbank/templates/replicas.yaml
# Leader election. Only the holder of the Lease `cinderbank-operator` is active, even during a rolling update.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-lease
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: ["coordination.k8s.io"]  # the create verb cannot be limited to a name
  resources: ["leases"]
  verbs: ["create"]
- apiGroups: ["coordination.k8s.io"]
  resources: ["leases"]
  resourceNames: ["cinderbank-operator"]
  verbs: ["get", "patch"]
---
# Source: cinderbank/templates/jobs.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-jobs
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-jobs
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
---
# Source: cinderbank/templates/replicas.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-lease
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-lease
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
---
# Source: cinderbank/templates/jobs.yaml
# The template for the Pods of Jobs. The operator adds the arguments and the Job's Secret.
apiVersion: v1
kind: PodTemplate
metadata:
  name: cinderbank-job
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
template:
  metadata:
    labels:
      "app.kubernetes.io/component": "job"
      "app.kubernetes.io/name": "cinderbank"
      "app.kubernetes.io/part-of": "cinderbank"
    annotations:
      "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"
      "karpenter.sh/do-not-disrupt": "true"
  spec:
    restartPolicy: Never
    automountServiceAccountToken: false
    enableServiceLinks: false
    securityContext:
      # No user by number: the image has one (65532), and OpenShift gives each namespace its own.
      runAsNonRoot: true
      seccompProfile:
        type: RuntimeDefault
    volumes:
    - name: tmp
      emptyDir:
        # In memory: what passes through here may be credentials, which no node's disk should keep.
        medium: Memory
        sizeLimit: 64Mi
    topologySpreadConstraints:  # the scheduler does not see that transfers share the network of their node
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: cinderbank
          app.kubernetes.io/component: job
    containers:
    - name: job
      args: ["job"]
      image: cinderbank:0.7.0
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: ["ALL"]
      volumeMounts:
      - name: tmp
        mountPath: /tmp
      resources:
        limits:
          memory: 512Mi
        requests:
          cpu: 200m
          memory: 256Mi
