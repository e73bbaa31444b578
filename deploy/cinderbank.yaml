# The whole operator, for all namespaces: kubectl apply -f cinderbank.yaml
# Rendered from deploy/chart by `make manifest`. Do not edit.
apiVersion: v1
kind: Namespace
metadata:
  name: cinderbank-system
  labels:
    # The strictest of the Pod Security Standards.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
---
# Source: cinderbank/templates/operator.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cinderbank-operator
  namespace: cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
automountServiceAccountToken: false  # the Pod asks for it; nothing else that runs as this account gets one
---
# Source: cinderbank/templates/running.yaml
# The operator records the number of unfinished backups and restores, and of ClusterBackupBanks, here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cinderbank-running
  namespace: cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
---
# Source: cinderbank/templates/rights.yaml
# The RBAC permissions of the operator in the namespaces that it serves.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-operator:cinderbank-system  # each operator of a cluster has its own
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: ["cinderbank.io"]  # watch the custom resources
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies", "volumestandbys"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["cinderbank.io"]  # our finalizer; cancel and deletionPolicy of the backups that a policy has made
  resources: ["volumebackups", "volumerestores", "volumebackuppolicies", "volumestandbys"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # create and delete the backups, drills, checks and updates of policies, banks and standbys
  resources: ["volumebackups", "volumerestores", "bankchecks"]
  verbs: ["create", "delete"]
- apiGroups: ["cinderbank.io"]  # report the status
  resources: ["volumebackups/status", "volumerestores/status", "backupbanks/status", "bankchecks/status", "volumebackuppolicies/status", "volumestandbys/status"]
  verbs: ["patch"]
- apiGroups: ["cinderbank.io"]  # maintain the catalog of each bank
  resources: ["recoverypoints"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: ["cinderbank.io"]
  resources: ["recoverypoints/status"]
  verbs: ["patch"]
- apiGroups: [""]  # read Secrets that an object in the same namespace refers to; no list or watch
  resources: ["secrets"]
  verbs: ["get"]
- apiGroups: [""]  # PVCs that a spec names or a policy selects; PersistentVolumes: persistent-volumes.yaml
  resources: ["persistentvolumeclaims"]
  verbs: ["get", "list", "create", "delete"]
- apiGroups: [""]  # detect the deletion of a namespace, which must not delete backups
  resources: ["namespaces"]
  verbs: ["get"]
- apiGroups: ["apiextensions.k8s.io"]  # the same for a CRD (with only a RoleBinding, API discovery is used instead)
  resources: ["customresourcedefinitions"]
  resourceNames: ["volumebackups.cinderbank.io", "volumerestores.cinderbank.io", "volumestandbys.cinderbank.io"]
  verbs: ["get"]
- apiGroups: ["events.k8s.io"]
  resources: ["events"]
  verbs: ["create"]
---
# Source: cinderbank/templates/users.yaml
# Roles for users. They aggregate into the built-in roles view, edit and admin, so anyone who may view or edit a
# namespace has the same access to its cinderbank resources. Only the operator writes the status.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-view
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: ["cinderbank.io"]
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies", "volumestandbys", "recoverypoints"]
  verbs: ["get", "list", "watch"]
---
# Source: cinderbank/templates/users.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-edit
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: ["cinderbank.io"]
  resources: ["volumebackups", "volumerestores", "backupbanks", "bankchecks", "volumebackuppolicies", "volumestandbys"]
  verbs: ["create", "update", "patch", "delete", "deletecollection"]
- apiGroups: ["cinderbank.io"]  # only the operator writes RecoveryPoints, and it recreates deleted ones
  resources: ["recoverypoints"]
  verbs: ["delete", "deletecollection"]
---
# Source: cinderbank/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-operator:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-operator:cinderbank-system
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
---
# Source: cinderbank/templates/jobs.yaml
# Permissions in the operator's own namespace, for Jobs, their related objects, and bookkeeping.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-jobs
  namespace: cinderbank-system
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
  namespace: cinderbank-system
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
  namespace: cinderbank-system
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
  namespace: cinderbank-system
---
# Source: cinderbank/templates/replicas.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-lease
  namespace: cinderbank-system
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
  namespace: cinderbank-system
---
# Source: cinderbank/templates/operator.yaml
# For Prometheus: /metrics on port http.
apiVersion: v1
kind: Service
metadata:
  name: cinderbank-operator
  namespace: cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  selector:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/component: operator
  ports:
  - name: http
    port: 8080
    targetPort: http
---
# Source: cinderbank/templates/operator.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cinderbank-operator
  namespace: cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  # Only the leader is active (replicas.yaml), so an update can start the new Pod first.
  replicas: 1
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: cinderbank
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        "app.kubernetes.io/component": "operator"
        "app.kubernetes.io/name": "cinderbank"
        "app.kubernetes.io/part-of": "cinderbank"
      annotations:
        "kubectl.kubernetes.io/default-container": "operator"
    spec:
      serviceAccountName: cinderbank-operator
      automountServiceAccountToken: true
      # Longer than CINDERBANK_SHUTDOWN_GRACE_SECONDS (20), so that steps in flight end by themselves.
      terminationGracePeriodSeconds: 60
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
      containers:
      - name: operator
        args: ["operator"]
        image: localhost/cinderbank:0.7.0
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: ["ALL"]
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        env:
        - name: CINDERBANK_NAMESPACES  # empty: all
          value: ""
        ports:
        - name: http  # /healthz, /readyz, /metrics
          containerPort: 8080
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1280Mi
          requests:
            cpu: 200m
            memory: 384Mi
---
# Source: cinderbank/templates/jobs.yaml
# The template for the Pods of Jobs. The operator adds the arguments and the Job's Secret.
apiVersion: v1
kind: PodTemplate
metadata:
  name: cinderbank-job
  namespace: cinderbank-system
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
      image: localhost/cinderbank:0.7.0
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
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backupbanks.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: 5160cbee439d6152
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: BackupBank
    listKind: BackupBankList
    plural: backupbanks
    singular: backupbank
    shortNames:
    - bank
    categories:
    - cinderbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Ready
      type: string
      description: True if the bank can be used
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Site
      type: string
      description: Name of this site
      jsonPath: .spec.site
    - name: Bucket
      type: string
      description: Bucket
      jsonPath: .spec.s3.bucket
    - name: Access
      type: string
      description: ReadWrite or ReadOnly
      jsonPath: .spec.accessMode
    - name: Backups
      type: integer
      description: Backups in the bank
      jsonPath: .status.counts.backups
    - name: Added
      type: string
      description: Bytes that these backups added, without data of deleted backups
      jsonPath: .status.counts.stored
    - name: Size
      type: string
      description: Current objects at the last garbage collection, without old versions
      jsonPath: .status.size.current
    - name: Newest
      type: date
      description: Snapshot time of the newest backup
      jsonPath: .status.counts.newestSnapshotTime
    - name: Validated
      type: date
      description: Last validation
      jsonPath: .status.lastValidationTime
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Endpoint
      type: string
      description: URL of the S3 endpoint
      jsonPath: .spec.s3.endpoint
      priority: 1
    - name: Prefix
      type: string
      description: Key prefix in the bucket
      jsonPath: .spec.s3.prefix
      priority: 1
    - name: Own
      type: integer
      description: Backups of spec.site
      jsonPath: .status.siteCounts.backups
      priority: 1
    - name: Own-Newest
      type: date
      description: Newest backup of spec.site
      jsonPath: .status.siteCounts.newestSnapshotTime
      priority: 1
    - name: Measured
      type: date
      description: When the size was measured
      jsonPath: .status.size.measuredTime
      priority: 1
    - name: Copied
      type: string
      description: True if every backup has a copy
      jsonPath: .status.conditions[?(@.type=="Copied")].status
      priority: 1
    - name: Lock-Days
      type: integer
      description: Days for which each backup is locked
      jsonPath: .spec.lock.days
      priority: 1
    - name: At
      type: string
      description: Time of the read-only point-in-time view
      jsonPath: .spec.at
      priority: 1
    - name: Bank-ID
      type: string
      description: ID of the bank
      jsonPath: .status.bankID
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: BackupBank is a backup repository in an S3 bucket, or under a prefix of one. Deleting
          the object does not delete any data in the bucket.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'BackupBank: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: Location and settings of the bank, and the name under which this site writes
              to it.
            type: object
            required:
            - s3
            - site
            properties:
              s3:
                description: The bucket of the bank.
                type: object
                required:
                - endpoint
                - bucket
                properties:
                  endpoint:
                    description: URL of the S3 endpoint without the bucket, for example https://s3.example.org:9000.
                    type: string
                    maxLength: 512
                    x-kubernetes-validations:
                    - message: must be the store's URL without the bucket, such as https://s3.example.org:9000
                      rule: self.matches(r'^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$')
                  bucket:
                    description: Name of the bucket, which must exist. Cannot be changed.
                    type: string
                    maxLength: 255
                    x-kubernetes-validations:
                    - message: 'must be the name of an S3 bucket: letters, digits, dots, _ and - (Ceph:
                        tenant:bucket)'
                      rule: self.matches(r'^[A-Za-z0-9._:-]+$')
                  prefix:
                    description: Key prefix of this bank in the bucket, for example backups/team-a. Cannot
                      be changed.
                    type: string
                    maxLength: 256
                    x-kubernetes-validations:
                    - message: must be a path such as backups/team-a, without // and without . or .. as
                        a part
                      rule: self.matches(r'^/?([^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.\.[^/\x00-\x1f\x7f]+)(/([^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.\.[^/\x00-\x1f\x7f]+))*/?$')
                  region:
                    description: Region of the bucket, for example eu-west-1. If unset, the region is
                      detected.
                    type: string
                    maxLength: 64
                    minLength: 1
                  credentialsSecretRef:
                    description: Secret with the keys access-key-id and secret-access-key, and for temporary
                      credentials session-token. When it changes, running jobs get the new credentials.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  webIdentity:
                    description: A role for which the operator obtains and renews temporary credentials.
                      Set either this field or credentialsSecretRef.
                    type: object
                    required:
                    - roleARN
                    properties:
                      roleARN:
                        description: ARN of the role. An administrator must have allowed it for this namespace.
                        type: string
                        maxLength: 2048
                        x-kubernetes-validations:
                        - message: must be an ARN, such as arn:aws:iam::123456789012:role/backups
                          rule: self.matches(r'^arn:[A-Za-z0-9:/_+=.@-]+$')
                      stsEndpoint:
                        description: URL of the Security Token Service (STS). It must be one of the endpoints
                          that the administrator allows, and defaults to the first of them.
                        type: string
                        maxLength: 512
                        x-kubernetes-validations:
                        - message: must be a URL, such as https://sts.amazonaws.com
                          rule: self.matches(r'^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$')
                  caSecretRef:
                    description: Secret with the CA certificates that verify the TLS certificate of the
                      object store. It is needed only for a private CA.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      key:
                        description: Key of the Secret that contains the certificates (PEM).
                        type: string
                        default: ca.crt
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: 'must be a key of the Secret: letters, digits, dots, - and _'
                          rule: self.matches(r'^[A-Za-z0-9._-]+$')
                  insecureSkipVerify:
                    description: Disables verification of the object store's TLS certificate. Use it only
                      for tests, because anyone on the network path can then read and change the data.
                    type: boolean
                  addressing:
                    description: 'S3 addressing style: Path (https://store/bucket/key), Virtual (https://bucket.store/key),
                      or Auto, which works with most object stores.'
                    type: string
                    default: Auto
                    enum:
                    - Auto
                    - Path
                    - Virtual
                  serverSideEncryption:
                    description: Requests server-side encryption for each object that is written. It does
                      not replace spec.encryption. If unset, the configuration of the bucket applies.
                    type: object
                    required:
                    - algorithm
                    properties:
                      algorithm:
                        description: AES256 uses keys that the object store manages (SSE-S3). aws:kms
                          and aws:kms:dsse use a key in its key management service (SSE-KMS).
                        type: string
                        enum:
                        - AES256
                        - aws:kms
                        - aws:kms:dsse
                      keyID:
                        description: ID, alias or ARN of the KMS key. If unset, the object store uses
                          its default key.
                        type: string
                        maxLength: 2048
                        minLength: 1
                    x-kubernetes-validations:
                    - message: keyID needs the algorithm aws:kms or aws:kms:dsse
                      rule: '!has(self.keyID) || self.algorithm != ''AES256'''
                  storageClass:
                    description: S3 storage class of new chunks, for example STANDARD_IA. The class must
                      allow immediate reads, so archive classes are not supported. Other objects are small
                      and use the default class.
                    type: string
                    maxLength: 64
                    minLength: 1
                  listingConsistency:
                    description: Eventual keeps deletions safe on an object store whose listings can be
                      up to a week behind. Strong confirms that listings are current. If unset, OpenStack
                      Swift is treated as Eventual, and all other object stores as Strong. See docs/stores.md.
                    type: string
                    enum:
                    - Eventual
                    - Strong
                x-kubernetes-validations:
                - fieldPath: .bucket
                  message: 'bucket cannot be changed; create a new BackupBank instead: backups are not
                    moved'
                  rule: self.bucket == oldSelf.bucket
                - fieldPath: .prefix
                  message: 'prefix cannot be changed; create a new BackupBank instead: backups are not
                    moved'
                  rule: has(self.prefix) == has(oldSelf.prefix) && (!has(self.prefix) || self.prefix ==
                    oldSelf.prefix)
                - message: set exactly one of credentialsSecretRef and webIdentity
                  rule: '[has(self.credentialsSecretRef), has(self.webIdentity)].filter(one, one).size()
                    == 1'
                - message: set caSecretRef or insecureSkipVerify, not both
                  rule: '!(has(self.caSecretRef) && has(self.insecureSkipVerify) && self.insecureSkipVerify)'
              site:
                description: Name of this site, for example paris-1. It is stored in every backup. Each
                  site that writes to the bank needs its own name. Cannot be changed.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - message: must be a short name of lower-case letters, digits and -, such as paris-1
                  rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
              accessMode:
                description: ReadWrite allows backups and restores. ReadOnly allows only restores, for
                  example from the bank of another site, and the S3 credentials then need no write permission.
                  Can be changed.
                type: string
                default: ReadWrite
                enum:
                - ReadWrite
                - ReadOnly
              encryption:
                description: Encrypts new backups on the client side with AES-256-GCM. Can be added later,
                  but not removed. If unset, backups are stored unencrypted.
                type: object
                required:
                - keySecretRef
                properties:
                  keySecretRef:
                    description: Secret with the encryption keys of the bank. Each entry is one key of
                      32 random bytes, raw or in base64 (`cinderbank bank key generate` creates one).
                      Any of the keys decrypts all backups. Keep a copy of a key outside the cluster,
                      because the backups cannot be restored without one.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  plainBackups:
                    description: Whether unencrypted backups may be restored. Set Readable for a bank
                      that was first used without a key. Anyone who can write to the bucket could then
                      replace an encrypted backup by an unencrypted one.
                    type: string
                    default: Refused
                    enum:
                    - Refused
                    - Readable
              chunkSizeMiB:
                description: Size in MiB of the chunks that a volume is split into. Small chunks deduplicate
                  better, and large chunks need fewer requests. A change applies to new backups.
                type: integer
                format: int64
                default: 4
                enum:
                - 1
                - 2
                - 4
                - 8
                - 16
              patches:
                description: If true, new backups store only the changed blocks of a chunk. New banks
                  have patches by default. For an older bank, read docs/banks.md first.
                type: boolean
              families:
                description: If true, the first backup of a restored, moved or cloned volume reuses the
                  chunks of a related volume. New banks have families by default. For an older bank, read
                  docs/banks.md first.
                type: boolean
              readBackDays:
                description: Number of days in which the backups of a volume read back all the chunks
                  that they reuse, and store damaged ones again. The value 0 turns it off. docs/verification.md
                  has the cost.
                type: integer
                format: int64
                default: 30
                maximum: 365
                minimum: 0
              limits:
                description: Limits for the transfers of this bank. A change applies to new transfers.
                type: object
                properties:
                  concurrentTransfers:
                    description: Maximum number of concurrent transfers of this bank. The limit of the
                      operator (CINDERBANK_MAX_CONCURRENT_TRANSFERS) applies whether or not this field
                      is set.
                    type: integer
                    format: int64
                    maximum: 1000
                    minimum: 1
                  bandwidthMiBPerSecond:
                    description: Maximum total bandwidth between this operator and the bank, in MiB per
                      second in each direction. Each transfer gets this value divided by concurrentTransfers
                      (or by the limit of the operator), even while fewer transfers are running. If unset,
                      bandwidth is not limited.
                    type: integer
                    format: int64
                    maximum: 1048576
                    minimum: 1
                  concurrentRequests:
                    description: Maximum number of concurrent S3 requests of each transfer, check or garbage
                      collection. If unset, the number adapts to the throughput. See docs/reference/transports.md.
                    type: integer
                    format: int64
                    maximum: 1000
                    minimum: 1
              validation:
                description: Settings of the periodic validation, which tests whether the bank can be
                  used.
                type: object
                default:
                  interval: 5m
                properties:
                  interval:
                    description: Interval between validations, for example 5m. A ReadWrite bank is validated
                      at least every 6 hours, which tells other clusters that the owner of its backups
                      is still active.
                    type: string
                    default: 5m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
              catalog:
                description: Controls which backups in the bank are mirrored as RecoveryPoint objects.
                type: object
                default:
                  interval: 10m
                  maxEntries: 1000
                  suspend: false
                properties:
                  interval:
                    description: Interval between catalog syncs, for example 10m. It also applies to the
                      search for lost backups, regardless of the other catalog settings.
                    type: string
                    default: 10m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  maxEntries:
                    description: Maximum number of RecoveryPoints, not counting those that everyVolume
                      adds. The newest backups that match the selector get one. The value 0 disables all
                      RecoveryPoints.
                    type: integer
                    format: int64
                    default: 1000
                    maximum: 10000
                    minimum: 0
                  everyVolume:
                    description: If true, the newest readable backup of each volume gets a RecoveryPoint
                      even beyond maxEntries, for up to 10000 volumes. `cinderbank restore --all-volumes`
                      requires this. Defaults to true, unless maxEntries was changed. It has no effect
                      if selector.tags is set.
                    type: boolean
                  selector:
                    description: Selects the backups that get a RecoveryPoint. If unset, all backups match.
                    type: object
                    properties:
                      sites:
                        description: Selects only backups that these sites wrote. If empty, all sites
                          match.
                        type: array
                        items:
                          type: string
                          maxLength: 63
                          x-kubernetes-validations:
                          - message: must be a short name of lower-case letters, digits and -, such as
                              paris-1
                            rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                        maxItems: 64
                      volumeIDs:
                        description: Selects only backups of the volumes with these Cinder IDs. If empty,
                          all volumes match.
                        type: array
                        items:
                          type: string
                          maxLength: 36
                          x-kubernetes-validations:
                          - message: must be a volume's UUID as shown by `openstack volume list`; for
                              a name use volumeName
                            rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                        maxItems: 256
                      tags:
                        description: Selects only backups that have all of these tags (VolumeBackup.spec.tags).
                          Tags are stored in the manifest, so the operator reads each backup once, and
                          again after a restart.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                        maxProperties: 16
                        x-kubernetes-validations:
                        - message: a tag's name must have 1 to 63 characters
                          rule: self.all(key, key.size() >= 1 && key.size() <= 63)
                      maxAge:
                        description: Selects only backups that started at most this long ago, for example
                          168h. Older backups are not listed, which reduces the cost of syncing a large
                          bank.
                        type: string
                        maxLength: 24
                        x-kubernetes-validations:
                        - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                            as 15m, 1h30m or 7d
                          rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                            && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                            + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                            ''))].all(s, s >= 1 && s <= 2592000)
                  suspend:
                    description: Stops the sync; existing RecoveryPoints stay as they are. To remove them,
                      set maxEntries to 0.
                    type: boolean
              maintenance:
                description: Settings of garbage collection and scheduled checks. Neither runs if accessMode
                  is ReadOnly.
                type: object
                default:
                  interval: 24h
                  maxDeletePercent: 50
                  check:
                    interval: 168h
                    level: Existence
                  suspend: false
                properties:
                  interval:
                    description: Interval between garbage collections, for example 24h.
                    type: string
                    default: 24h
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  maxDeletePercent:
                    description: Safety limit for garbage collection. If it would delete more than this
                      percentage of all chunks, it deletes nothing and reports an error.
                    type: integer
                    format: int64
                    default: 50
                    maximum: 100
                    minimum: 1
                  check:
                    description: Schedules BankChecks of the whole bank. The first one is created one
                      interval after the BackupBank was created. The newest 3 are kept.
                    type: object
                    default:
                      interval: 168h
                      level: Existence
                    properties:
                      interval:
                        description: Interval between BankChecks, for example 168h.
                        type: string
                        default: 168h
                        maxLength: 24
                        x-kubernetes-validations:
                        - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                            as 15m, 1h30m or 7d
                          rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                            && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                            + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                            ''))].all(s, s >= 1 && s <= 2592000)
                      level:
                        description: Level of the BankChecks. Sample and Full read stored data, which
                          some stores charge for.
                        type: string
                        default: Existence
                        enum:
                        - Manifest
                        - Existence
                        - Sample
                        - Full
                      samplePercent:
                        description: Percentage of chunks that each BankCheck reads at level Sample. Each
                          continues where the previous one ended.
                        type: integer
                        format: int64
                        maximum: 100
                        minimum: 1
                    x-kubernetes-validations:
                    - message: samplePercent is required with level Sample, and not allowed otherwise
                      rule: has(self.samplePercent) == (has(self.level) && self.level == 'Sample')
                  suspend:
                    description: Suspends garbage collection and scheduled checks. If several ReadWrite
                      BackupBanks use the same bank, only one of them needs to run maintenance, but it
                      is safe for all of them to run it.
                    type: boolean
              copyTo:
                description: Another BackupBank, which gets a copy of every backup of spec.site. It must
                  have the same site and accessMode ReadWrite. A copy is deleted 7 days after its backup
                  was deleted. Can be changed; existing copies stay.
                type: object
                required:
                - name
                properties:
                  name:
                    description: Name of an object in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  plainCopy:
                    description: Whether encrypted backups may be copied into a bank without encryption.
                      Anyone who can read its bucket can then read them.
                    type: string
                    default: Refused
                    enum:
                    - Refused
                    - Allowed
              lock:
                description: Makes each new backup and copy in this bank immutable with S3 Object Lock,
                  so that even the bank's own S3 credentials cannot destroy it. The bucket must have Object
                  Lock enabled. A change does not affect existing locks. If unset, nothing is locked.
                type: object
                required:
                - mode
                - days
                properties:
                  mode:
                    description: Object Lock retention mode. With Compliance, nobody can remove a lock,
                      not even the owner of the object store. With Governance, users with the permission
                      s3:BypassGovernanceRetention can remove it. On MinIO, anyone who may set a lock
                      can also remove a Governance lock.
                    type: string
                    enum:
                    - Compliance
                    - Governance
                  days:
                    description: Minimum number of days for which each backup is immutable after it was
                      created. Its objects stay locked, and incur storage costs, for up to 11 more days.
                    type: integer
                    format: int64
                    maximum: 3650
                    minimum: 1
              at:
                description: Opens a point-in-time view of a versioned bucket, for example 2026-03-01T04:00:00Z.
                  The bank is then read-only, regardless of accessMode. See docs/stolen-keys.md.
                type: string
                format: date-time
              clusterBank:
                description: The ClusterBackupBank that maintains this object. The operator sets it, reads
                  the Secrets from its own namespace, and reverts all changes of this spec.
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - message: must be the name of a Kubernetes object in this namespace, such as openstack
                  rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
            x-kubernetes-validations:
            - fieldPath: .site
              message: site cannot be changed; create a new BackupBank instead
              rule: self.site == oldSelf.site
            - fieldPath: .clusterBank
              message: clusterBank cannot be changed; create a new BackupBank instead
              rule: has(self.clusterBank) == has(oldSelf.clusterBank) && (!has(self.clusterBank) || self.clusterBank
                == oldSelf.clusterBank)
            - fieldPath: .encryption
              message: encryption can be added and its keys changed, but not removed; create a new BackupBank
                with another prefix for unencrypted backups
              rule: '!has(oldSelf.encryption) || has(self.encryption)'
            - fieldPath: .at
              message: at can be changed, but not added or removed; create another BackupBank for the
                same bucket
              rule: has(oldSelf.at) == has(self.at)
            - message: a BackupBank with at only restores; to copy, use `cinderbank bank copy --bucket-time`
              rule: '!has(self.at) || !has(self.copyTo)'
          status:
            description: The observed state of the bank. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              conditions:
                description: Ready is True if the bank can be used as spec.accessMode says. Copied is
                  True if the bank of spec.copyTo has every backup. SiteShared is present only while another
                  operator writes to the bank as spec.site. RolledBack is present for a week after the
                  newest data key was found missing from the bucket.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              bankID:
                description: ID of the bank, which is stored in the bucket. If the ID in the bucket changes,
                  the operator stops using the bank, so that two banks are never mixed.
                type: string
                maxLength: 64
              selection:
                description: For internal use. Set while a ClusterBackupBank provides this bank and selects
                  the namespace. Without it, nothing is deleted from such a bank.
                type: object
                required:
                - sinceTime
                - clusterBankUid
                - clusterBankGeneration
                - namespaceVersion
                properties:
                  sinceTime:
                    description: The namespace has been selected without interruption at least since this
                      time.
                    type: string
                    format: date-time
                  clusterBankUid:
                    description: UID of the ClusterBackupBank.
                    type: string
                    maxLength: 1024
                  clusterBankGeneration:
                    description: The last metadata.generation of the ClusterBackupBank that was seen to
                      select the namespace.
                    type: integer
                    format: int64
                    minimum: 0
                  namespaceVersion:
                    description: The metadata.resourceVersion of the namespace.
                    type: string
                    maxLength: 1024
              visibility:
                description: Set if a ClusterBackupBank provides this bank, and the name of the namespace
                  has had another owner, whose backups are hidden until an administrator grants them.
                  The counts and the catalog leave them out, and size is unset.
                type: object
                required:
                - namespaceUid
                - createdTime
                properties:
                  hidesBackups:
                    description: True if the bank has backups that are hidden from this namespace.
                    type: boolean
                  needsGrant:
                    description: True if this cluster had an earlier namespace of this name, so that this
                      one sees only its own backups.
                    type: boolean
                  namespaceUid:
                    description: For internal use. UID of this Namespace.
                    type: string
                    maxLength: 1024
                  createdTime:
                    description: For internal use. When this Namespace was created.
                    type: string
                    format: date-time
                  successions:
                    description: For internal use. The last change of the owner at each site. The backups
                      from before it are hidden.
                    type: array
                    items:
                      description: A change of the owner of the namespace's name.
                      type: object
                      required:
                      - site
                      - namespaceUid
                      - since
                      properties:
                        site:
                          description: The site at which the namespace was created again.
                          type: string
                          maxLength: 1024
                        namespaceUid:
                          description: UID of the new Namespace.
                          type: string
                          maxLength: 1024
                        since:
                          description: When it was created.
                          type: string
                          format: date-time
                        hasBackups:
                          description: True if the site has made a backup since. Until then, only its
                            own earlier backups are hidden at other sites.
                          type: boolean
                    maxItems: 4096
                  laterOwners:
                    description: For internal use. UIDs of the Namespaces that got this name later, at
                      another site. Their backups are hidden.
                    type: array
                    items:
                      type: string
                      maxLength: 1024
                    maxItems: 4096
              writerID:
                description: ID that identifies this cluster in the bank. It is the UID of the namespace
                  kube-system, or of this BackupBank if the operator may not read that namespace.
                type: string
                maxLength: 64
              concurrentWriters:
                description: Other clusters that have written under the same site name while this BackupBank
                  was writing. Each is listed for 30 days after its last write, and may own backups for
                  that long.
                type: array
                items:
                  type: string
                  maxLength: 64
                maxItems: 16
              formatVersion:
                description: For internal use. Version of the bank's format, for example 1.
                type: integer
                format: int64
                minimum: 0
              patches:
                description: True if new backups store only the changed blocks of a chunk; see spec.patches.
                type: boolean
              counts:
                description: Statistics of the backups of all sites.
                type: object
                required:
                - backups
                properties:
                  backups:
                    description: Number of backups, counted up to 100000.
                    type: integer
                    format: int64
                    minimum: 0
                  storedBytes:
                    description: Bytes that these backups added to the bank when they were made. Unlike
                      in status.size, chunks of deleted backups that later backups still use are not counted.
                      In a bank with many backups it takes several validations until this is known.
                    type: integer
                    format: int64
                    minimum: 0
                  stored:
                    description: storedBytes in human-readable form, for example 1.2 TiB.
                    type: string
                    maxLength: 32
                  newestBackupID:
                    description: ID of the newest backup.
                    type: string
                    maxLength: 26
                  newestSnapshotTime:
                    description: Snapshot time of the newest backup.
                    type: string
                    format: date-time
              siteCounts:
                description: Statistics of the backups of spec.site.
                type: object
                required:
                - backups
                properties:
                  backups:
                    description: Number of backups, counted up to 100000.
                    type: integer
                    format: int64
                    minimum: 0
                  storedBytes:
                    description: Bytes that these backups added to the bank when they were made. Unlike
                      in status.size, chunks of deleted backups that later backups still use are not counted.
                      In a bank with many backups it takes several validations until this is known.
                    type: integer
                    format: int64
                    minimum: 0
                  stored:
                    description: storedBytes in human-readable form, for example 1.2 TiB.
                    type: string
                    maxLength: 32
                  newestBackupID:
                    description: ID of the newest backup.
                    type: string
                    maxLength: 26
                  newestSnapshotTime:
                    description: Snapshot time of the newest backup.
                    type: string
                    format: date-time
              size:
                description: Size of the bank's current objects at the last successful garbage collection.
                  Old object versions are not counted. After the first backup of a bank, it is unset until
                  the next garbage collection.
                type: object
                required:
                - currentBytes
                - current
                - measuredTime
                properties:
                  currentBytes:
                    description: Bytes of the current objects that the garbage collection left in the
                      bank.
                    type: integer
                    format: int64
                    minimum: 0
                  current:
                    description: currentBytes in human-readable form, for example 1.2 TiB.
                    type: string
                    maxLength: 32
                  measuredTime:
                    description: When that garbage collection finished. Later backups are not counted.
                    type: string
                    format: date-time
                  backups:
                    description: For internal use. Number of backups that the bank had then.
                    type: integer
                    format: int64
                    minimum: 0
              capabilities:
                description: Tested features of the object store. The test runs at the first validation,
                  after a change of the spec and after an error, unless accessMode is ReadOnly.
                type: object
                required:
                - conditionalPut
                properties:
                  readAfterWrite:
                    description: True if an object can be read as soon as it is written. Required.
                    type: boolean
                    default: true
                  listAfterWrite:
                    description: True if an object is listed as soon as it is written. Required, except
                      on OpenStack Swift and with spec.s3.listingConsistency Eventual.
                    type: boolean
                    default: true
                  deleteVisible:
                    description: True if an object is gone as soon as it is deleted. Required.
                    type: boolean
                    default: true
                  conditionalPut:
                    description: True if the object store can refuse to overwrite an object (If-None-Match),
                      also when several clients write at once. Without it, the space of abandoned backups
                      is not freed.
                    type: boolean
              encryption:
                description: Encryption state of the bank, and the IDs of its keys. Key IDs are not secret.
                type: object
                required:
                - encrypted
                - keyIDs
                properties:
                  encrypted:
                    description: True if new backups are encrypted.
                    type: boolean
                  keyIDs:
                    description: IDs of the encryption keys of the bank, as shown by `cinderbank bank
                      key list`.
                    type: array
                    items:
                      type: string
                      maxLength: 16
                    maxItems: 64
                  newestDataKeyID:
                    description: ID of the data key that encrypts new backups, as found by the last validation.
                      Older data keys are never used for new backups again, even if objects in the bucket
                      are changed or deleted.
                    type: string
                    maxLength: 32
                    pattern: ^[0-9a-f]{32}$
                  removedKeyIDs:
                    description: For internal use. IDs of keys that were in the Secret when they were
                      removed from the bank. They are never used again, whatever the bucket contains.
                    type: array
                    items:
                      type: string
                      maxLength: 16
                    maxItems: 64
              jobImage:
                description: Container image of the operator's Jobs. `cinderbank files` runs it in the
                  namespace to read a backup without the bank's credentials.
                type: string
                maxLength: 1024
              lastValidationTime:
                description: When the bank was last validated.
                type: string
                format: date-time
              maintenance:
                description: Result of the last garbage collection.
                type: object
                properties:
                  lastRunTime:
                    description: When the last garbage collection finished.
                    type: string
                    format: date-time
                  freedObjects:
                    description: For internal use. Number of objects that the last garbage collection
                      deleted.
                    type: integer
                    format: int64
                    minimum: 0
                  freedBytes:
                    description: Size of these objects in bytes. The object store may free the space later.
                    type: integer
                    format: int64
                    minimum: 0
                  refusedDeletes:
                    description: Number of objects that the object store refused to delete because of
                      Object Lock or an access policy. The next garbage collection tries again.
                    type: integer
                    format: int64
                    minimum: 0
                  complete:
                    description: False if unused data remains. The next garbage collection continues with
                      it.
                    type: boolean
                    default: true
                  deferredBackups:
                    description: Number of deleted backups that still use space, because listings of the
                      object store can be stale. Unset if there are none.
                    type: integer
                    format: int64
                    minimum: 0
                  keptVolumes:
                    description: Number of volumes that were skipped because metadata that may refer to
                      their chunks is missing or unreadable. The next garbage collection tries again.
                    type: integer
                    format: int64
                    minimum: 0
                  keptMessage:
                    description: Why the first of these volumes was skipped, and the command that resolves
                      the problem.
                    type: string
                    maxLength: 1024
                  refusedReason:
                    description: Why garbage collection failed and deleted nothing. Unset if it succeeded.
                    type: string
                    maxLength: 64
                  refusedMessage:
                    description: Human-readable explanation of the failure, and how to resolve it.
                    type: string
                    maxLength: 1024
              nextCheckTime:
                description: When the next BankCheck of spec.maintenance.check is created.
                type: string
                format: date-time
              catalog:
                description: Result of the last sync of the bank's RecoveryPoints.
                type: object
                properties:
                  observedGeneration:
                    description: For internal use. The metadata.generation whose spec.catalog the last
                      sync used.
                    type: integer
                    format: int64
                    minimum: 0
                  lastSyncTime:
                    description: When a sync was last completed.
                    type: string
                    format: date-time
                  lastTryTime:
                    description: For internal use. When a sync was last tried, successfully or not.
                    type: string
                    format: date-time
                  backups:
                    description: For internal use. Number of backups in the bank that match the selector.
                    type: integer
                    format: int64
                    minimum: 0
                  recoveryPoints:
                    description: For internal use. Number of these backups that have a RecoveryPoint.
                    type: integer
                    format: int64
                    minimum: 0
                  leftOut:
                    description: Number of these backups without a RecoveryPoint because of maxEntries.
                    type: integer
                    format: int64
                    minimum: 0
                  volumes:
                    description: For internal use. Number of volumes that these backups belong to, counted
                      up to 20000.
                    type: integer
                    format: int64
                    minimum: 0
                  volumesLeftOut:
                    description: Number of these volumes without a RecoveryPoint. 0 means that the catalog
                      shows every volume.
                    type: integer
                    format: int64
                    minimum: 0
                  pending:
                    description: For internal use. Number of RecoveryPoints that are still to be created
                      or deleted; the sync continues.
                    type: integer
                    format: int64
                    minimum: 0
                  unreadable:
                    description: Number of RecoveryPoints whose backup cannot be read here, for example
                      because it is damaged or encrypted with another key. Their condition Ready says
                      why.
                    type: integer
                    format: int64
                    minimum: 0
                  namesTaken:
                    description: Number of backups without a RecoveryPoint because another object already
                      has its name.
                    type: integer
                    format: int64
                    minimum: 0
                  incompleteSites:
                    description: For internal use. With spec.at, the sites at which the newest backup
                      of a volume was deleted before that time.
                    type: array
                    items:
                      type: string
                      maxLength: 64
                    maxItems: 256
                  reason:
                    description: Why the last sync failed; unset if it succeeded.
                    type: string
                    maxLength: 64
                  message:
                    description: Human-readable explanation of the failure, and how to resolve it.
                    type: string
                    maxLength: 1024
                  observedRequest:
                    description: For internal use. The annotation cinderbank.io/sync-request when the
                      last sync began; empty if there was none. A new value of the annotation starts a
                      sync at once.
                    type: string
                    maxLength: 64
              copies:
                description: State of the copies in the bank of spec.copyTo; unset without it.
                type: object
                required:
                - bank
                properties:
                  bank:
                    description: Name of the BackupBank with the copies.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  missing:
                    description: Number of backups of spec.site without a copy; unset until both banks
                      have been compared.
                    type: integer
                    format: int64
                    minimum: 0
                  oldestMissingID:
                    description: ID of the oldest backup without a copy; unset if every backup has one.
                    type: string
                    maxLength: 26
                    x-kubernetes-validations:
                    - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                        of a VolumeBackup'
                      rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                  oldestMissingTime:
                    description: When that backup was started.
                    type: string
                    format: date-time
                  lastSuccessTime:
                    description: When a copy was last completed.
                    type: string
                    format: date-time
                  lastDeselectedTime:
                    description: For internal use. When a ClusterBackupBank was last seen not to select
                      the namespace. No copy expires for 7 days after that.
                    type: string
                    format: date-time
                  reason:
                    description: Why the last copy failed or why no copy can be made; unset after a success.
                    type: string
                    maxLength: 64
                  message:
                    description: Human-readable explanation of the failure, and how to resolve it.
                    type: string
                    maxLength: 1024
              divergence:
                description: The PVCs of this namespace that have diverged between spec.site and another
                  site or cluster, as of the last catalog sync. Unset if there are none. It affects no
                  condition.
                type: object
                required:
                - count
                properties:
                  count:
                    description: Number of diverged PVCs.
                    type: integer
                    format: int64
                    minimum: 0
                  pvcs:
                    description: Up to 20 of these PVCs, sorted by name.
                    type: array
                    items:
                      description: A PVC that has been backed up both here and elsewhere since a restore
                        copied it.
                      type: object
                      required:
                      - name
                      - message
                      properties:
                        name:
                          description: Name of the PVC.
                          type: string
                          maxLength: 253
                        message:
                          description: The volume of each side, whether it has changed since the restore,
                            and when it was last backed up.
                          type: string
                          maxLength: 1024
                    maxItems: 20
              protection:
                description: Which PVCs of this namespace are protected, and which volumes rollbacks have
                  retained. Set only in the BackupBank that a ClusterBackupBank maintains, unless that
                  is read-only or only receives copies.
                type: object
                properties:
                  pvcCount:
                    description: Number of PVCs in the namespace, except excluded ones that have no volume.
                    type: integer
                    format: int64
                    minimum: 0
                  pvcs:
                    description: Up to 1000 of these PVCs, beginning with the least protected.
                    type: array
                    items:
                      description: The operator's verdict on one PVC.
                      type: object
                      required:
                      - name
                      properties:
                        name:
                          description: Name of the PVC.
                          type: string
                          maxLength: 1024
                        volumeID:
                          description: ID of its volume in Cinder; unset if it is not bound to a Cinder
                            volume.
                          type: string
                          maxLength: 1024
                        reason:
                          description: Why it is not protected, as in status.notProtected of the ClusterBackupBank.
                            Unset if it is protected.
                          type: string
                          maxLength: 1024
                        protectedUntil:
                          description: When the backup that a restore would choose becomes too old. Set
                            only if it is protected.
                          type: string
                          format: date-time
                        ownBankOnly:
                          description: For internal use. No longer set.
                          type: boolean
                        hasEarlierBackups:
                          description: True if its volume has no backup and was not restored, but an earlier
                            PVC of this name has backups. It may have been recreated empty.
                          type: boolean
                    maxItems: 1000
                  retainedVolumeCount:
                    description: Number of volumes that rollbacks have retained.
                    type: integer
                    format: int64
                    minimum: 0
                  retainedVolumes:
                    description: Up to 100 of these volumes.
                    type: array
                    items:
                      description: A volume that a rollback has replaced. It uses quota until an administrator
                        deletes it.
                      type: object
                      required:
                      - namespace
                      - pvc
                      - persistentVolume
                      - volumeID
                      - sizeBytes
                      properties:
                        namespace:
                          description: Namespace of the PVC that had the volume.
                          type: string
                          maxLength: 1024
                        pvc:
                          description: Name of the PVC that had the volume.
                          type: string
                          maxLength: 1024
                        persistentVolume:
                          description: Name of its PersistentVolume.
                          type: string
                          maxLength: 1024
                        volumeID:
                          description: ID of the volume in Cinder.
                          type: string
                          maxLength: 1024
                        sizeBytes:
                          description: Capacity of the PersistentVolume.
                          type: integer
                          format: int64
                          minimum: 0
                        isStatic:
                          description: True if no provisioner deletes this PersistentVolume, so that its
                            Cinder volume must be deleted separately.
                          type: boolean
                    maxItems: 100
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bankchecks.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: 4d99e41adb0a5c11
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: BankCheck
    listKind: BankCheckList
    plural: bankchecks
    singular: bankcheck
    shortNames:
    - bchk
    categories:
    - cinderbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Phase
      type: string
      description: Phase of the check
      jsonPath: .status.phase
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Progress
      type: string
      description: Progress and results
      jsonPath: .status.progress.summary
    - name: Intact
      type: string
      description: True if all backups are intact
      jsonPath: .status.conditions[?(@.type=="Intact")].status
    - name: Bank
      type: string
      description: Bank
      jsonPath: .spec.bankRef.name
    - name: Level
      type: string
      description: How thorough the check is
      jsonPath: .spec.level
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Backup-ID
      type: string
      description: Single backup to check
      jsonPath: .spec.backupID
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: BankCheck checks the backups of a bank once for lost and damaged data. It records
          damage in the bank, so that no later backup reuses damaged chunks.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'BankCheck: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: The backups to check, and how thoroughly.
            type: object
            properties:
              bankRef:
                description: The BackupBank to check. Damage is also recorded in the bank, unless its
                  accessMode is ReadOnly. Required, unless a ClusterBackupBank provides the only bank
                  of the namespace.
                type: object
                required:
                - name
                properties:
                  name:
                    description: Name of an object in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
              backupID:
                description: ID of a single backup to check. If unset, all backups of all sites are checked.
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                    of a VolumeBackup'
                  rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
              level:
                description: Depth of the check. Manifest checks the commit record, manifest and index
                  of each backup. Existence also checks that every chunk exists. Sample also verifies
                  samplePercent of the chunks, and Full all of them.
                type: string
                default: Existence
                enum:
                - Manifest
                - Existence
                - Sample
                - Full
              samplePercent:
                description: Percentage of chunks to read at level Sample.
                type: integer
                format: int64
                maximum: 100
                minimum: 1
              seed:
                description: Selects the chunks to read at level Sample. Consecutive seeds select consecutive
                  parts, so 100/samplePercent seeds cover all data. If unset, a random part is read.
                type: integer
                format: int64
                maximum: 4294967295
                minimum: 0
            x-kubernetes-validations:
            - fieldPath: .bankRef
              message: 'bankRef cannot be changed; create a new BankCheck instead: each runs once'
              rule: '!has(oldSelf.bankRef) || has(self.bankRef) && self.bankRef == oldSelf.bankRef'
            - fieldPath: .backupID
              message: 'backupID cannot be changed; create a new BankCheck instead: each runs once'
              rule: has(self.backupID) == has(oldSelf.backupID) && (!has(self.backupID) || self.backupID
                == oldSelf.backupID)
            - fieldPath: .level
              message: 'level cannot be changed; create a new BankCheck instead: each runs once'
              rule: has(self.level) == has(oldSelf.level) && (!has(self.level) || self.level == oldSelf.level)
            - fieldPath: .samplePercent
              message: 'samplePercent cannot be changed; create a new BankCheck instead: each runs once'
              rule: has(self.samplePercent) == has(oldSelf.samplePercent) && (!has(self.samplePercent)
                || self.samplePercent == oldSelf.samplePercent)
            - fieldPath: .seed
              message: 'seed cannot be changed; create a new BankCheck instead: each runs once'
              rule: has(self.seed) == has(oldSelf.seed) && (!has(self.seed) || self.seed == oldSelf.seed)
            - message: seed requires samplePercent
              rule: '!has(self.seed) || has(self.samplePercent)'
            - message: samplePercent is required with level Sample, and not allowed otherwise
              rule: has(self.samplePercent) == (has(self.level) && self.level == 'Sample')
          status:
            description: The state and results of the check. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              phase:
                description: Current phase. Completed means that the check ran, even if it found damage.
                  Failed means that it could not run.
                type: string
                enum:
                - Pending
                - Running
                - Completed
                - Failed
              conditions:
                description: Ready is True once the phase is Completed, and Intact then says whether all
                  backups are intact. Reconciling is True while the check is running or being retried.
                  Stalled is True if manual action is needed.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              progress:
                description: Progress and results so far.
                type: object
                required:
                - summary
                - percent
                - backups
                - ok
                - damaged
                - unchecked
                - chunks
                - chunksRead
                - bytesRead
                properties:
                  summary:
                    description: Progress and results in human-readable form.
                    type: string
                    maxLength: 128
                  percent:
                    description: Progress in percent.
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 0
                  backups:
                    description: Number of checked backups.
                    type: integer
                    format: int64
                    minimum: 0
                  ok:
                    description: Number of intact backups.
                    type: integer
                    format: int64
                    minimum: 0
                  damaged:
                    description: Number of damaged backups.
                    type: integer
                    format: int64
                    minimum: 0
                  unchecked:
                    description: Number of backups that could not be checked; status.damaged has the causes.
                    type: integer
                    format: int64
                    minimum: 0
                  chunks:
                    description: Number of chunks whose existence was checked; each counts once.
                    type: integer
                    format: int64
                    minimum: 0
                  chunksRead:
                    description: Number of chunks that were read and verified.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesRead:
                    description: Number of stored bytes that were read.
                    type: integer
                    format: int64
                    minimum: 0
              damaged:
                description: The first backups that are damaged or could not be checked; `cinderbank bank
                  check` lists all.
                type: array
                items:
                  description: A backup that is damaged or could not be checked.
                  type: object
                  required:
                  - backupID
                  - site
                  - volumeID
                  - outcome
                  - problem
                  properties:
                    backupID:
                      description: ID of the backup.
                      type: string
                      maxLength: 26
                      x-kubernetes-validations:
                      - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                          of a VolumeBackup'
                        rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                    site:
                      description: Site that wrote the backup.
                      type: string
                      maxLength: 63
                    volumeID:
                      description: ID of the volume in Cinder.
                      type: string
                      maxLength: 36
                    outcome:
                      description: Whether the backup is damaged, or could not be checked.
                      type: string
                      enum:
                      - damaged
                      - unchecked
                    problem:
                      description: Description of the problem.
                      type: string
                      maxLength: 512
                    lostBytes:
                      description: Number of lost bytes of the volume.
                      type: integer
                      format: int64
                      minimum: 0
                    lost:
                      description: A partial list of the lost ranges of the volume, as byte offsets in
                        the form FIRST-LAST.
                      type: array
                      items:
                        type: string
                        maxLength: 48
                      maxItems: 10
                maxItems: 20
              seed:
                description: The seed that was used at level Sample. The same seed selects the same chunks
                  again.
                type: integer
                format: int64
                minimum: 0
              attempts:
                description: For internal use. Number of attempts. A new attempt starts after an outage
                  or a restart of the operator.
                type: integer
                format: int64
                minimum: 0
              startedTime:
                description: When the first attempt started.
                type: string
                format: date-time
              completedTime:
                description: When the check ended.
                type: string
                format: date-time
              nextTryTime:
                description: When the check is retried after an error.
                type: string
                format: date-time
              lastError:
                description: The last error; it is kept after a success.
                type: object
                required:
                - reason
                - message
                - time
                - retryable
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example QuotaExceeded.
                    type: string
                    maxLength: 1024
                  message:
                    description: What failed, and what to do about it.
                    type: string
                    maxLength: 32768
                  requestID:
                    description: OpenStack request ID (req-...), for finding the request in the logs of
                      the cloud.
                    type: string
                    maxLength: 1024
                  time:
                    description: When the error occurred.
                    type: string
                    format: date-time
                  retryable:
                    description: True if the operator retries automatically.
                    type: boolean
            x-kubernetes-validations:
            - message: a phase of Completed or Failed never changes
              rule: '!has(oldSelf.phase) || !(oldSelf.phase in [''Completed'', ''Failed'']) || (has(self.phase)
                && self.phase == oldSelf.phase)'
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterbackupbanks.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: 21f2f24de91ea0e4
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Cluster
  names:
    kind: ClusterBackupBank
    listKind: ClusterBackupBankList
    plural: clusterbackupbanks
    singular: clusterbackupbank
    shortNames:
    - cbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Ready
      type: string
      description: True if the object store and the cloud can be used
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Site
      type: string
      description: Name of this site
      jsonPath: .spec.bank.site
    - name: Namespaces
      type: integer
      description: Namespaces with a usable bank
      jsonPath: .status.namespaces
    - name: Protected
      type: integer
      description: PVCs with a recent good backup
      jsonPath: .status.pvcs.protected
    - name: Pending
      type: integer
      description: PVCs that wait for their first backup
      jsonPath: .status.pvcs.pending
    - name: Unprotected
      type: integer
      description: PVCs without a recent good backup
      jsonPath: .status.pvcs.unprotected
    - name: Skipped
      type: integer
      description: PVCs that are not selected
      jsonPath: .status.pvcs.skipped
    - name: Suspended
      type: integer
      description: Skipped PVCs of suspended namespaces
      jsonPath: .status.pvcs.suspended
    - name: Lost
      type: integer
      description: PVCs whose PersistentVolume is gone
      jsonPath: .status.pvcs.lost
    - name: Checked
      type: date
      description: Over 15 minutes means that no operator works
      jsonPath: .status.lastCheckTime
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Unbound
      type: integer
      description: PVCs without a volume
      jsonPath: .status.pvcs.unbound
      priority: 1
    - name: Retained
      type: integer
      description: Volumes that rollbacks retain
      jsonPath: .status.retainedVolumeCount
      priority: 1
    - name: Schedule
      type: string
      description: Schedule of the default policy
      jsonPath: .spec.policy.schedule
      priority: 1
    - name: Protection
      type: string
      description: Which PVCs are unprotected
      jsonPath: .status.conditions[?(@.type=="Protected")].message
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: ClusterBackupBank gives each selected namespace a BackupBank and a default policy,
          without giving it any credentials. It is cluster-scoped. Deleting the object does not delete
          any backup.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'ClusterBackupBank: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: The object store, the credentials and the namespaces that may use them.
            type: object
            required:
            - bank
            - cloudCredentialsRef
            - namespaceSelector
            properties:
              bank:
                description: Spec of the BackupBank of each namespace, whose prefix is PREFIX/NAMESPACE.
                  The Secrets are in the operator's namespace. The prefix must not be a bank itself. copyTo
                  names another ClusterBackupBank.
                type: object
                required:
                - s3
                - site
                properties:
                  s3:
                    description: The bucket of the bank.
                    type: object
                    required:
                    - endpoint
                    - bucket
                    properties:
                      endpoint:
                        description: URL of the S3 endpoint without the bucket, for example https://s3.example.org:9000.
                        type: string
                        maxLength: 512
                        x-kubernetes-validations:
                        - message: must be the store's URL without the bucket, such as https://s3.example.org:9000
                          rule: self.matches(r'^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$')
                      bucket:
                        description: Name of the bucket, which must exist. Cannot be changed.
                        type: string
                        maxLength: 255
                        x-kubernetes-validations:
                        - message: 'must be the name of an S3 bucket: letters, digits, dots, _ and - (Ceph:
                            tenant:bucket)'
                          rule: self.matches(r'^[A-Za-z0-9._:-]+$')
                      prefix:
                        description: Key prefix of this bank in the bucket, for example backups/team-a.
                          Cannot be changed.
                        type: string
                        maxLength: 256
                        x-kubernetes-validations:
                        - message: must be a path such as backups/team-a, without // and without . or
                            .. as a part
                          rule: self.matches(r'^/?([^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.\.[^/\x00-\x1f\x7f]+)(/([^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.\.[^/\x00-\x1f\x7f]+))*/?$')
                      region:
                        description: Region of the bucket, for example eu-west-1. If unset, the region
                          is detected.
                        type: string
                        maxLength: 64
                        minLength: 1
                      credentialsSecretRef:
                        description: Secret with the keys access-key-id and secret-access-key, and for
                          temporary credentials session-token. When it changes, running jobs get the new
                          credentials.
                        type: object
                        required:
                        - name
                        properties:
                          name:
                            description: Name of an object in this namespace.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      webIdentity:
                        description: A role for which the operator obtains and renews temporary credentials.
                          Set either this field or credentialsSecretRef.
                        type: object
                        required:
                        - roleARN
                        properties:
                          roleARN:
                            description: ARN of the role. An administrator must have allowed it for this
                              namespace.
                            type: string
                            maxLength: 2048
                            x-kubernetes-validations:
                            - message: must be an ARN, such as arn:aws:iam::123456789012:role/backups
                              rule: self.matches(r'^arn:[A-Za-z0-9:/_+=.@-]+$')
                          stsEndpoint:
                            description: URL of the Security Token Service (STS). It must be one of the
                              endpoints that the administrator allows, and defaults to the first of them.
                            type: string
                            maxLength: 512
                            x-kubernetes-validations:
                            - message: must be a URL, such as https://sts.amazonaws.com
                              rule: self.matches(r'^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$')
                      caSecretRef:
                        description: Secret with the CA certificates that verify the TLS certificate of
                          the object store. It is needed only for a private CA.
                        type: object
                        required:
                        - name
                        properties:
                          name:
                            description: Name of an object in this namespace.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                          key:
                            description: Key of the Secret that contains the certificates (PEM).
                            type: string
                            default: ca.crt
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: 'must be a key of the Secret: letters, digits, dots, - and _'
                              rule: self.matches(r'^[A-Za-z0-9._-]+$')
                      insecureSkipVerify:
                        description: Disables verification of the object store's TLS certificate. Use
                          it only for tests, because anyone on the network path can then read and change
                          the data.
                        type: boolean
                      addressing:
                        description: 'S3 addressing style: Path (https://store/bucket/key), Virtual (https://bucket.store/key),
                          or Auto, which works with most object stores.'
                        type: string
                        default: Auto
                        enum:
                        - Auto
                        - Path
                        - Virtual
                      serverSideEncryption:
                        description: Requests server-side encryption for each object that is written.
                          It does not replace spec.encryption. If unset, the configuration of the bucket
                          applies.
                        type: object
                        required:
                        - algorithm
                        properties:
                          algorithm:
                            description: AES256 uses keys that the object store manages (SSE-S3). aws:kms
                              and aws:kms:dsse use a key in its key management service (SSE-KMS).
                            type: string
                            enum:
                            - AES256
                            - aws:kms
                            - aws:kms:dsse
                          keyID:
                            description: ID, alias or ARN of the KMS key. If unset, the object store uses
                              its default key.
                            type: string
                            maxLength: 2048
                            minLength: 1
                        x-kubernetes-validations:
                        - message: keyID needs the algorithm aws:kms or aws:kms:dsse
                          rule: '!has(self.keyID) || self.algorithm != ''AES256'''
                      storageClass:
                        description: S3 storage class of new chunks, for example STANDARD_IA. The class
                          must allow immediate reads, so archive classes are not supported. Other objects
                          are small and use the default class.
                        type: string
                        maxLength: 64
                        minLength: 1
                      listingConsistency:
                        description: Eventual keeps deletions safe on an object store whose listings can
                          be up to a week behind. Strong confirms that listings are current. If unset,
                          OpenStack Swift is treated as Eventual, and all other object stores as Strong.
                          See docs/stores.md.
                        type: string
                        enum:
                        - Eventual
                        - Strong
                    x-kubernetes-validations:
                    - fieldPath: .bucket
                      message: 'bucket cannot be changed; create a new BackupBank instead: backups are
                        not moved'
                      rule: self.bucket == oldSelf.bucket
                    - fieldPath: .prefix
                      message: 'prefix cannot be changed; create a new BackupBank instead: backups are
                        not moved'
                      rule: has(self.prefix) == has(oldSelf.prefix) && (!has(self.prefix) || self.prefix
                        == oldSelf.prefix)
                    - message: set exactly one of credentialsSecretRef and webIdentity
                      rule: '[has(self.credentialsSecretRef), has(self.webIdentity)].filter(one, one).size()
                        == 1'
                    - message: set caSecretRef or insecureSkipVerify, not both
                      rule: '!(has(self.caSecretRef) && has(self.insecureSkipVerify) && self.insecureSkipVerify)'
                  site:
                    description: Name of this site, for example paris-1. It is stored in every backup.
                      Each site that writes to the bank needs its own name. Cannot be changed.
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                    - message: must be a short name of lower-case letters, digits and -, such as paris-1
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                  accessMode:
                    description: ReadWrite allows backups and restores. ReadOnly allows only restores,
                      for example from the bank of another site, and the S3 credentials then need no write
                      permission. Can be changed.
                    type: string
                    default: ReadWrite
                    enum:
                    - ReadWrite
                    - ReadOnly
                  encryption:
                    description: Encrypts new backups on the client side with AES-256-GCM. Can be added
                      later, but not removed. If unset, backups are stored unencrypted.
                    type: object
                    required:
                    - keySecretRef
                    properties:
                      keySecretRef:
                        description: Secret with the encryption keys of the bank. Each entry is one key
                          of 32 random bytes, raw or in base64 (`cinderbank bank key generate` creates
                          one). Any of the keys decrypts all backups. Keep a copy of a key outside the
                          cluster, because the backups cannot be restored without one.
                        type: object
                        required:
                        - name
                        properties:
                          name:
                            description: Name of an object in this namespace.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      plainBackups:
                        description: Whether unencrypted backups may be restored. Set Readable for a bank
                          that was first used without a key. Anyone who can write to the bucket could
                          then replace an encrypted backup by an unencrypted one.
                        type: string
                        default: Refused
                        enum:
                        - Refused
                        - Readable
                  chunkSizeMiB:
                    description: Size in MiB of the chunks that a volume is split into. Small chunks deduplicate
                      better, and large chunks need fewer requests. A change applies to new backups.
                    type: integer
                    format: int64
                    default: 4
                    enum:
                    - 1
                    - 2
                    - 4
                    - 8
                    - 16
                  patches:
                    description: If true, new backups store only the changed blocks of a chunk. New banks
                      have patches by default. For an older bank, read docs/banks.md first.
                    type: boolean
                  families:
                    description: If true, the first backup of a restored, moved or cloned volume reuses
                      the chunks of a related volume. New banks have families by default. For an older
                      bank, read docs/banks.md first.
                    type: boolean
                  readBackDays:
                    description: Number of days in which the backups of a volume read back all the chunks
                      that they reuse, and store damaged ones again. The value 0 turns it off. docs/verification.md
                      has the cost.
                    type: integer
                    format: int64
                    default: 30
                    maximum: 365
                    minimum: 0
                  limits:
                    description: Limits for the transfers of this bank. A change applies to new transfers.
                    type: object
                    properties:
                      concurrentTransfers:
                        description: Maximum number of concurrent transfers of this bank. The limit of
                          the operator (CINDERBANK_MAX_CONCURRENT_TRANSFERS) applies whether or not this
                          field is set.
                        type: integer
                        format: int64
                        maximum: 1000
                        minimum: 1
                      bandwidthMiBPerSecond:
                        description: Maximum total bandwidth between this operator and the bank, in MiB
                          per second in each direction. Each transfer gets this value divided by concurrentTransfers
                          (or by the limit of the operator), even while fewer transfers are running. If
                          unset, bandwidth is not limited.
                        type: integer
                        format: int64
                        maximum: 1048576
                        minimum: 1
                      concurrentRequests:
                        description: Maximum number of concurrent S3 requests of each transfer, check
                          or garbage collection. If unset, the number adapts to the throughput. See docs/reference/transports.md.
                        type: integer
                        format: int64
                        maximum: 1000
                        minimum: 1
                  validation:
                    description: Settings of the periodic validation, which tests whether the bank can
                      be used.
                    type: object
                    default:
                      interval: 5m
                    properties:
                      interval:
                        description: Interval between validations, for example 5m. A ReadWrite bank is
                          validated at least every 6 hours, which tells other clusters that the owner
                          of its backups is still active.
                        type: string
                        default: 5m
                        maxLength: 24
                        x-kubernetes-validations:
                        - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                            as 15m, 1h30m or 7d
                          rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                            && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                            + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                            ''))].all(s, s >= 1 && s <= 2592000)
                  catalog:
                    description: Controls which backups in the bank are mirrored as RecoveryPoint objects.
                    type: object
                    default:
                      interval: 10m
                      maxEntries: 1000
                      suspend: false
                    properties:
                      interval:
                        description: Interval between catalog syncs, for example 10m. It also applies
                          to the search for lost backups, regardless of the other catalog settings.
                        type: string
                        default: 10m
                        maxLength: 24
                        x-kubernetes-validations:
                        - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                            as 15m, 1h30m or 7d
                          rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                            && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                            + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                            ''))].all(s, s >= 1 && s <= 2592000)
                      maxEntries:
                        description: Maximum number of RecoveryPoints, not counting those that everyVolume
                          adds. The newest backups that match the selector get one. The value 0 disables
                          all RecoveryPoints.
                        type: integer
                        format: int64
                        default: 1000
                        maximum: 10000
                        minimum: 0
                      everyVolume:
                        description: If true, the newest readable backup of each volume gets a RecoveryPoint
                          even beyond maxEntries, for up to 10000 volumes. `cinderbank restore --all-volumes`
                          requires this. Defaults to true, unless maxEntries was changed. It has no effect
                          if selector.tags is set.
                        type: boolean
                      selector:
                        description: Selects the backups that get a RecoveryPoint. If unset, all backups
                          match.
                        type: object
                        properties:
                          sites:
                            description: Selects only backups that these sites wrote. If empty, all sites
                              match.
                            type: array
                            items:
                              type: string
                              maxLength: 63
                              x-kubernetes-validations:
                              - message: must be a short name of lower-case letters, digits and -, such
                                  as paris-1
                                rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                            maxItems: 64
                          volumeIDs:
                            description: Selects only backups of the volumes with these Cinder IDs. If
                              empty, all volumes match.
                            type: array
                            items:
                              type: string
                              maxLength: 36
                              x-kubernetes-validations:
                              - message: must be a volume's UUID as shown by `openstack volume list`;
                                  for a name use volumeName
                                rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                            maxItems: 256
                          tags:
                            description: Selects only backups that have all of these tags (VolumeBackup.spec.tags).
                              Tags are stored in the manifest, so the operator reads each backup once,
                              and again after a restart.
                            type: object
                            additionalProperties:
                              type: string
                              maxLength: 255
                            maxProperties: 16
                            x-kubernetes-validations:
                            - message: a tag's name must have 1 to 63 characters
                              rule: self.all(key, key.size() >= 1 && key.size() <= 63)
                          maxAge:
                            description: Selects only backups that started at most this long ago, for
                              example 168h. Older backups are not listed, which reduces the cost of syncing
                              a large bank.
                            type: string
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                      suspend:
                        description: Stops the sync; existing RecoveryPoints stay as they are. To remove
                          them, set maxEntries to 0.
                        type: boolean
                  maintenance:
                    description: Settings of garbage collection and scheduled checks. Neither runs if
                      accessMode is ReadOnly.
                    type: object
                    default:
                      interval: 24h
                      maxDeletePercent: 50
                      check:
                        interval: 168h
                        level: Existence
                      suspend: false
                    properties:
                      interval:
                        description: Interval between garbage collections, for example 24h.
                        type: string
                        default: 24h
                        maxLength: 24
                        x-kubernetes-validations:
                        - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                            as 15m, 1h30m or 7d
                          rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                            && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                            + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                            ''))].all(s, s >= 1 && s <= 2592000)
                      maxDeletePercent:
                        description: Safety limit for garbage collection. If it would delete more than
                          this percentage of all chunks, it deletes nothing and reports an error.
                        type: integer
                        format: int64
                        default: 50
                        maximum: 100
                        minimum: 1
                      check:
                        description: Schedules BankChecks of the whole bank. The first one is created
                          one interval after the BackupBank was created. The newest 3 are kept.
                        type: object
                        default:
                          interval: 168h
                          level: Existence
                        properties:
                          interval:
                            description: Interval between BankChecks, for example 168h.
                            type: string
                            default: 168h
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                          level:
                            description: Level of the BankChecks. Sample and Full read stored data, which
                              some stores charge for.
                            type: string
                            default: Existence
                            enum:
                            - Manifest
                            - Existence
                            - Sample
                            - Full
                          samplePercent:
                            description: Percentage of chunks that each BankCheck reads at level Sample.
                              Each continues where the previous one ended.
                            type: integer
                            format: int64
                            maximum: 100
                            minimum: 1
                        x-kubernetes-validations:
                        - message: samplePercent is required with level Sample, and not allowed otherwise
                          rule: has(self.samplePercent) == (has(self.level) && self.level == 'Sample')
                      suspend:
                        description: Suspends garbage collection and scheduled checks. If several ReadWrite
                          BackupBanks use the same bank, only one of them needs to run maintenance, but
                          it is safe for all of them to run it.
                        type: boolean
                  copyTo:
                    description: Another BackupBank, which gets a copy of every backup of spec.site. It
                      must have the same site and accessMode ReadWrite. A copy is deleted 7 days after
                      its backup was deleted. Can be changed; existing copies stay.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      plainCopy:
                        description: Whether encrypted backups may be copied into a bank without encryption.
                          Anyone who can read its bucket can then read them.
                        type: string
                        default: Refused
                        enum:
                        - Refused
                        - Allowed
                  lock:
                    description: Makes each new backup and copy in this bank immutable with S3 Object
                      Lock, so that even the bank's own S3 credentials cannot destroy it. The bucket must
                      have Object Lock enabled. A change does not affect existing locks. If unset, nothing
                      is locked.
                    type: object
                    required:
                    - mode
                    - days
                    properties:
                      mode:
                        description: Object Lock retention mode. With Compliance, nobody can remove a
                          lock, not even the owner of the object store. With Governance, users with the
                          permission s3:BypassGovernanceRetention can remove it. On MinIO, anyone who
                          may set a lock can also remove a Governance lock.
                        type: string
                        enum:
                        - Compliance
                        - Governance
                      days:
                        description: Minimum number of days for which each backup is immutable after it
                          was created. Its objects stay locked, and incur storage costs, for up to 11
                          more days.
                        type: integer
                        format: int64
                        maximum: 3650
                        minimum: 1
                  at:
                    description: Opens a point-in-time view of a versioned bucket, for example 2026-03-01T04:00:00Z.
                      The bank is then read-only, regardless of accessMode. See docs/stolen-keys.md.
                    type: string
                    format: date-time
                  clusterBank:
                    description: The ClusterBackupBank that maintains this object. The operator sets it,
                      reads the Secrets from its own namespace, and reverts all changes of this spec.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                x-kubernetes-validations:
                - fieldPath: .site
                  message: site cannot be changed; create a new BackupBank instead
                  rule: self.site == oldSelf.site
                - fieldPath: .clusterBank
                  message: clusterBank cannot be changed; create a new BackupBank instead
                  rule: has(self.clusterBank) == has(oldSelf.clusterBank) && (!has(self.clusterBank) ||
                    self.clusterBank == oldSelf.clusterBank)
                - fieldPath: .encryption
                  message: encryption can be added and its keys changed, but not removed; create a new
                    BackupBank with another prefix for unencrypted backups
                  rule: '!has(oldSelf.encryption) || has(self.encryption)'
                - fieldPath: .at
                  message: at can be changed, but not added or removed; create another BackupBank for
                    the same bucket
                  rule: has(oldSelf.at) == has(self.at)
                - message: a BackupBank with at only restores; to copy, use `cinderbank bank copy --bucket-time`
                  rule: '!has(self.at) || !has(self.copyTo)'
              cloudCredentialsRef:
                description: Credentials for the OpenStack project of the Cinder CSI driver.
                type: object
                required:
                - secretName
                - cloudName
                properties:
                  secretName:
                    description: Name of a Secret in the operator's namespace, with the key clouds.yaml
                      and optionally cacert.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  cloudName:
                    description: Name of the entry under `clouds:` in clouds.yaml, for example openstack.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
              namespaceSelector:
                description: Selects the namespaces that are served. The empty selector {} selects all.
                  The operator's own namespace is never served.
                type: object
                properties:
                  matchLabels:
                    description: A namespace must have all of these labels.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 63
                    maxProperties: 32
                  matchExpressions:
                    description: A namespace must meet all of these conditions.
                    type: array
                    items:
                      description: A condition on one label.
                      type: object
                      required:
                      - key
                      - operator
                      properties:
                        key:
                          description: Name of the label. Every namespace has its own name in the label
                            kubernetes.io/metadata.name.
                          type: string
                          maxLength: 317
                          minLength: 1
                        operator:
                          description: How the label is tested.
                          type: string
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                        values:
                          description: The values for In and NotIn.
                          type: array
                          items:
                            type: string
                            maxLength: 63
                          maxItems: 1000
                      x-kubernetes-validations:
                      - message: In and NotIn need values, and Exists and DoesNotExist forbid them
                        rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && self.values.size()
                          > 0)
                    maxItems: 32
              mappings:
                description: Default mappings for all restores and standbys.
                type: object
                properties:
                  volumeType:
                    description: 'Maps original volume types to those of this site, for example ssd: nvme.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  availabilityZone:
                    description: 'Maps original availability zones to those of this site, for example
                      az1: nova.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  storageClass:
                    description: 'Maps original StorageClasses to those of this cluster, for example fast:
                      premium.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
              policy:
                description: The policy for the PVCs that no policy of a team backs up within this policy's
                  objective. If unset, teams schedule their own backups.
                type: object
                required:
                - schedule
                properties:
                  schedule:
                    description: Cron schedule with five fields (minute, hour, day of month, month, day
                      of week), or one of @hourly, @daily, @weekly, @monthly and @yearly. See docs/reference/policies.md.
                    type: string
                    maxLength: 128
                    minLength: 1
                  timeZone:
                    description: Time zone of schedule and retention, for example Europe/Paris.
                    type: string
                    default: Etc/UTC
                    maxLength: 64
                    minLength: 1
                  jitter:
                    description: Delays each run by a time between zero and this duration. The delay differs
                      between policies and is constant for each of them, so that many policies do not
                      start at once.
                    type: string
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  suspend:
                    description: Suspends scheduled runs. See docs/policies.md.
                    type: boolean
                  trigger:
                    description: Change it to any new text to start a run now. Once the VolumeBackups
                      of that run are created, status.lastTrigger has the same text (condition BackupsMade
                      reports any that were rejected). If no volume is selected, the trigger waits.
                    type: string
                    maxLength: 256
                  retention:
                    description: Retention rules, which apply to each volume separately. A good backup
                      is kept if any keep rule matches it, or if there are no keep rules. If unset, all
                      good backups and the newest 3 failed backups of each volume are kept. In the bank
                      of a ClusterBackupBank, its keep rules apply too.
                    type: object
                    default:
                      minGood: 1
                      failedLast: 3
                      dryRun: false
                    properties:
                      keepLast:
                        description: Keeps this many of the newest backups.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      keepHourly:
                        description: Keeps the newest backup of each of the last N hours that have a backup.
                          Hours, days, weeks, months and years follow spec.timeZone.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      keepDaily:
                        description: Keeps the newest backup of each of the last N days that have a backup.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      keepWeekly:
                        description: Keeps the newest backup of each of the last N weeks that have a backup.
                          Weeks begin on Monday.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      keepMonthly:
                        description: Keeps the newest backup of each of the last N months that have a
                          backup.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      keepYearly:
                        description: Keeps the newest backup of each of the last N years that have a backup.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      keepWithin:
                        description: Keeps all backups that are at most this much older than the newest
                          good one of their volume, for example 36h, 90d or 1y6mo. A month has 31 days,
                          a year 366.
                        type: string
                        maxLength: 30
                        x-kubernetes-validations:
                        - message: must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo
                          rule: self.matches(r'^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$')
                      minGood:
                        description: Always keeps this many of the newest good backups, regardless of
                          the keep rules. A backup is good if it is Completed, is present in the bank,
                          and no check has found damage.
                        type: integer
                        format: int64
                        default: 1
                        maximum: 1000
                        minimum: 1
                      failedLast:
                        description: Keeps this many of the newest failed VolumeBackups, so that users
                          can read their errors; they have no data in the bank. The newest one is always
                          kept until there is a newer good backup.
                        type: integer
                        format: int64
                        default: 3
                        maximum: 1000
                        minimum: 0
                      maxDeletesPerRun:
                        description: Maximum number of VolumeBackups to delete between two runs. Failed
                          ones are deleted first, then the oldest. Defaults to twice the number of volumes
                          with backups, and at least 10.
                        type: integer
                        format: int64
                        maximum: 10000
                        minimum: 0
                      dryRun:
                        description: If true, retention deletes nothing, and status.retention.preview
                          shows what it would delete.
                        type: boolean
                      includeReplaced:
                        description: If true, the retention rules treat the backups of a volume and of
                          the restored volume that replaced it as one history. Otherwise all backups of
                          the old volume are kept, because after a rollback they are the only backups
                          of its later data.
                        type: boolean
                      adopt:
                        description: Creates VolumeBackups for the backups in status.earlierBackups. The
                          bank does not record which of them had spec.hold. With Keep, retention does
                          not delete adopted backups, so that you can set spec.hold again. With Prune,
                          it applies to them. If unset, nothing is adopted, and previously adopted backups
                          are kept. See docs/policies.md.
                        type: string
                        enum:
                        - Keep
                        - Prune
                      expireGoneAfter:
                        description: Deletes all backups of a volume after it has been missing from Cinder
                          for this long, for example 90d or 6mo. docs/reference/policies.md has the exceptions.
                          If unset, the last backups of a deleted volume do not expire.
                        type: string
                        maxLength: 30
                        x-kubernetes-validations:
                        - message: must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo
                          rule: self.matches(r'^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$')
                  drill:
                    description: Schedules drills (restore tests). See docs/verification.md.
                    type: object
                    properties:
                      interval:
                        description: Minimum time between two drilled backups of a volume. A drill tests
                          the newest good backup when it is at least this much newer than the last backup
                          that was tested.
                        type: string
                        default: 168h
                        maxLength: 24
                        x-kubernetes-validations:
                        - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                            as 15m, 1h30m or 7d
                          rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                            && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                            + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                            ''))].all(s, s >= 1 && s <= 2592000)
                      maxConcurrent:
                        description: Maximum number of drills of this policy that run concurrently. They
                          use the same transfer slots of the operator as backups.
                        type: integer
                        format: int64
                        default: 1
                        maximum: 100
                        minimum: 1
                      volumeType:
                        description: Volume type of the scratch volumes. An encrypted type requires the
                          Device transport. Defaults to the type of the backed-up volume.
                        type: string
                        maxLength: 255
                        minLength: 1
                      availabilityZone:
                        description: Availability zone of the scratch volumes. Defaults to the zone of
                          the volume.
                        type: string
                        maxLength: 255
                        minLength: 1
                      every:
                        description: Number of runs from one drilled backup of a volume to the next. It
                          overrides interval.
                        type: integer
                        format: int64
                        maximum: 1000000
                        minimum: 1
                      successfulHistoryLimit:
                        description: Number of passed drills to keep per volume. The last drill of each
                          volume is always kept.
                        type: integer
                        format: int64
                        maximum: 100
                        minimum: 1
                      failedHistoryLimit:
                        description: Number of drills that could not run to keep per volume. Defaults
                          to 3 if `every` is set.
                        type: integer
                        format: int64
                        maximum: 100
                        minimum: 0
                  rpo:
                    description: 'Recovery point objective: the maximum age of the newest good backup
                      of each volume, made by this policy. Condition RPOMet says whether it is met, also
                      during an outage of the cloud.'
                    type: string
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  exclude:
                    description: PVCs that need no backup, such as caches.
                    type: object
                    required:
                    - matchLabels
                    properties:
                      matchLabels:
                        description: A PVC must have all of these labels.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 63
                        maxProperties: 32
                        x-kubernetes-validations:
                        - message: set at least one label; an empty map would match no or all PVCs by
                            mistake
                          rule: self.size() > 0
                  excludeEphemeral:
                    description: If true, generic ephemeral volumes need no backup either. These are the
                      PVCs that a Pod owns.
                    type: boolean
            x-kubernetes-validations:
            - message: bank.clusterBank is set only by the operator; remove it
              rule: '!has(self.bank.clusterBank)'
            - message: bank.s3.prefix must be at most 190 characters, because a namespace is appended
              rule: '!has(self.bank.s3.prefix) || self.bank.s3.prefix.size() <= 190'
          status:
            description: The state of the cluster's backups. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              conditions:
                description: Ready is True if the object store and the cloud can be used. Accepted is
                  True once the prefix is known not to be a bank. Protected is False if a PVC is unprotected
                  or Lost, and Unknown while one waits for its first backup. A read-only bank, or one
                  that only receives copies, has no condition Protected.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              secretsNamespace:
                description: For internal use. The operator's namespace, from which the Secrets are read.
                type: string
                maxLength: 1024
              maxConcurrentTransfers:
                description: For internal use. The operator's CINDERBANK_MAX_CONCURRENT_TRANSFERS. The
                  CLI estimates the duration of a recovery from it.
                type: integer
                format: int64
                minimum: 0
              cloudRequestsPerSecond:
                description: For internal use. The operator's CINDERBANK_CLOUD_REQUESTS_PER_SECOND, rounded
                  down, for the same estimate.
                type: integer
                format: int64
                minimum: 0
              namespaces:
                description: Number of selected namespaces whose BackupBank is Ready.
                type: integer
                format: int64
                minimum: 0
              pvcs:
                description: Number of PVCs by their protection.
                type: object
                properties:
                  protected:
                    description: PVCs that an active policy selects, and that a restore from this bank
                      gives recent data.
                    type: integer
                    format: int64
                    minimum: 0
                  pending:
                    description: PVCs whose first backup is not overdue yet.
                    type: integer
                    format: int64
                    minimum: 0
                  unprotected:
                    description: PVCs of selected namespaces that lack a policy, a usable bank or a recent
                      good backup, or that are in use while their namespace is suspended.
                    type: integer
                    format: int64
                    minimum: 0
                  skipped:
                    description: PVCs that are excluded and have no backups here, are in a namespace that
                      is not selected, or are not Cinder volumes. Suspended PVCs also count as skipped.
                    type: integer
                    format: int64
                    minimum: 0
                  suspended:
                    description: Skipped PVCs whose namespace is suspended at this site, and whose volume
                      is not attached.
                    type: integer
                    format: int64
                    minimum: 0
                  unbound:
                    description: PVCs of selected namespaces that have no volume yet, and are not excluded.
                      They do not affect Protected.
                    type: integer
                    format: int64
                    minimum: 0
                  lost:
                    description: PVCs of selected namespaces that have the phase Lost, and are not excluded.
                      They make Protected False.
                    type: integer
                    format: int64
                    minimum: 0
                  ownBankOnly:
                    description: 'For internal use. Always 0: only backups in the cluster''s bank protect
                      a PVC.'
                    type: integer
                    format: int64
                    minimum: 0
              notProtected:
                description: A partial list of the PVCs that are Lost, unprotected, pending, skipped or
                  unbound, in this order.
                type: array
                items:
                  description: A PVC that is not protected.
                  type: object
                  required:
                  - namespace
                  - name
                  - reason
                  properties:
                    namespace:
                      description: Namespace of the PVC.
                      type: string
                      maxLength: 1024
                    name:
                      description: Name of the PVC.
                      type: string
                      maxLength: 1024
                    reason:
                      description: 'Unprotected: NoPolicy, BankNotReady, BackupsFailed, TooOld or SuspendedInUse.
                        Pending: NoBackupYet. Skipped: NamespaceSuspended, Excluded, NamespaceNotSelected
                        or NotCinder. Not bound: PVCLost or Unbound.'
                      type: string
                      maxLength: 1024
                    hasEarlierBackups:
                      description: True if its volume has no backup and was not restored, but an earlier
                        PVC of this name has backups. It may have been recreated empty.
                      type: boolean
                maxItems: 50
              ownBankOnly:
                description: For internal use. No longer set.
                type: array
                items:
                  description: A PVC that is not protected.
                  type: object
                  required:
                  - namespace
                  - name
                  - reason
                  properties:
                    namespace:
                      description: Namespace of the PVC.
                      type: string
                      maxLength: 1024
                    name:
                      description: Name of the PVC.
                      type: string
                      maxLength: 1024
                    reason:
                      description: 'Unprotected: NoPolicy, BankNotReady, BackupsFailed, TooOld or SuspendedInUse.
                        Pending: NoBackupYet. Skipped: NamespaceSuspended, Excluded, NamespaceNotSelected
                        or NotCinder. Not bound: PVCLost or Unbound.'
                      type: string
                      maxLength: 1024
                    hasEarlierBackups:
                      description: True if its volume has no backup and was not restored, but an earlier
                        PVC of this name has backups. It may have been recreated empty.
                      type: boolean
                maxItems: 50
              retainedVolumeCount:
                description: Number of volumes that rollbacks have retained in all namespaces.
                type: integer
                format: int64
                minimum: 0
              retainedVolumes:
                description: A partial list of these volumes. status.protection of each namespace's BackupBank
                  lists those of the namespace.
                type: array
                items:
                  description: A volume that a rollback has replaced. It uses quota until an administrator
                    deletes it.
                  type: object
                  required:
                  - namespace
                  - pvc
                  - persistentVolume
                  - volumeID
                  - sizeBytes
                  properties:
                    namespace:
                      description: Namespace of the PVC that had the volume.
                      type: string
                      maxLength: 1024
                    pvc:
                      description: Name of the PVC that had the volume.
                      type: string
                      maxLength: 1024
                    persistentVolume:
                      description: Name of its PersistentVolume.
                      type: string
                      maxLength: 1024
                    volumeID:
                      description: ID of the volume in Cinder.
                      type: string
                      maxLength: 1024
                    sizeBytes:
                      description: Capacity of the PersistentVolume.
                      type: integer
                      format: int64
                      minimum: 0
                    isStatic:
                      description: True if no provisioner deletes this PersistentVolume, so that its Cinder
                        volume must be deleted separately.
                      type: boolean
                maxItems: 50
              lastCheckTime:
                description: When the operator last confirmed this status, which it does every five minutes.
                  After 15 minutes, the other fields are out of date.
                type: string
                format: date-time
              problems:
                description: A partial list of the namespaces whose BackupBank or default policy does
                  not work, that have diverged PVCs, or in which the default policy stands in for a policy
                  of the team.
                type: array
                items:
                  description: Why the BackupBank or the default policy of a namespace does not work.
                  type: object
                  required:
                  - namespace
                  - reason
                  - message
                  properties:
                    namespace:
                      description: Name of the namespace.
                      type: string
                      maxLength: 1024
                    reason:
                      description: Stable, machine-readable reason, for example ChildNameTaken.
                      type: string
                      maxLength: 1024
                    message:
                      description: What happened, and what to do about it.
                      type: string
                      maxLength: 1024
                maxItems: 50
              unservedBanks:
                description: Names under the prefix whose namespace does not exist or is not selected,
                  up to 1000. Nothing deletes their backups.
                type: array
                items:
                  type: string
                  maxLength: 1024
                maxItems: 1000
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator, which needs the chart's value clusterBanks=true
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: recoverypoints.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: ad03b20d9df76774
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: RecoveryPoint
    listKind: RecoveryPointList
    plural: recoverypoints
    singular: recoverypoint
    shortNames:
    - rp
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Bank
      type: string
      description: The BackupBank
      jsonPath: .spec.bankRef.name
    - name: Site
      type: string
      description: Site that wrote the backup
      jsonPath: .spec.site
    - name: Volume
      type: string
      description: Name of the volume
      jsonPath: .status.volumeName
    - name: Snapshot-Time
      type: date
      description: When the snapshot was taken
      jsonPath: .status.snapshotTime
    - name: Size-GiB
      type: integer
      description: Size of the volume
      jsonPath: .status.sizeGiB
    - name: Ready
      type: string
      description: True if the backup is readable and not damaged
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Claim
      type: string
      description: The PersistentVolumeClaim that had the volume
      jsonPath: .status.claim
    - name: Volume-ID
      type: string
      description: ID of the volume in Cinder
      jsonPath: .spec.volumeID
      priority: 1
    - name: Backup-ID
      type: string
      description: ID of the backup, valid at any site
      jsonPath: .spec.backupID
      priority: 1
    - name: Name
      type: string
      description: Name of the backup
      jsonPath: .status.backupName
      priority: 1
    - name: Tags
      type: string
      description: Tags of the backup
      jsonPath: .status.tags
      priority: 1
    - name: Data
      type: integer
      description: Bytes that are not zeros
      jsonPath: .status.dataBytes
      priority: 1
    - name: Locked-Until
      type: string
      description: When the Object Lock of the backup expires
      jsonPath: .status.lockedUntil
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: RecoveryPoint represents one backup in a BackupBank, from any site. The operator
          creates and deletes RecoveryPoints according to spec.catalog of the BackupBank. Deleting a RecoveryPoint
          does not delete the backup.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'RecoveryPoint: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: Identifies the backup. Written by the operator only, and never changed.
            type: object
            required:
            - bankRef
            - backupID
            - site
            - volumeID
            properties:
              bankRef:
                description: The BackupBank with the backup.
                type: object
                required:
                - name
                properties:
                  name:
                    description: Name of an object in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
              backupID:
                description: ID of the backup. It can be restored at any site with this ID.
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                    of a VolumeBackup'
                  rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
              site:
                description: Site that wrote the backup.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - message: must be a short name of lower-case letters, digits and -, such as paris-1
                  rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
              volumeID:
                description: ID of the volume in Cinder at that site.
                type: string
                maxLength: 36
                x-kubernetes-validations:
                - message: must be a volume's UUID as shown by `openstack volume list`; for a name use
                    volumeName
                  rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
            x-kubernetes-validations:
            - fieldPath: .bankRef
              message: bankRef cannot be changed; a RecoveryPoint mirrors the bank; it can only be deleted,
                and is then created again
              rule: self.bankRef == oldSelf.bankRef
            - fieldPath: .backupID
              message: backupID cannot be changed; a RecoveryPoint mirrors the bank; it can only be deleted,
                and is then created again
              rule: self.backupID == oldSelf.backupID
            - fieldPath: .site
              message: site cannot be changed; a RecoveryPoint mirrors the bank; it can only be deleted,
                and is then created again
              rule: self.site == oldSelf.site
            - fieldPath: .volumeID
              message: volumeID cannot be changed; a RecoveryPoint mirrors the bank; it can only be deleted,
                and is then created again
              rule: self.volumeID == oldSelf.volumeID
          status:
            description: Description of the backup, as read from the bank. Written by the operator only,
              which never acts on it.
            type: object
            properties:
              conditions:
                description: Ready is True if the backup can be read here and no check or restore drill
                  has found damage.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              lastReadTime:
                description: When the operator last read the manifest of the backup.
                type: string
                format: date-time
              backupName:
                description: Name of the backup.
                type: string
                maxLength: 255
              description:
                description: Description of the backup.
                type: string
                maxLength: 1024
              volumeName:
                description: Name of the volume when it was backed up.
                type: string
                maxLength: 255
              claim:
                description: NAMESPACE/NAME of the PVC that was bound to the volume, if any.
                type: string
                maxLength: 317
              lineage:
                description: 'For internal use. Volume metadata that records the origin of the volume:
                  the restore that created it, the original volume that it descends from (cinderbank.io/origin),
                  and the PVC that it was created for.'
                type: object
                additionalProperties:
                  type: string
                  maxLength: 255
                maxProperties: 8
              volumeType:
                description: Volume type of the volume at that site.
                type: string
                maxLength: 255
              bootable:
                description: True if the volume was bootable.
                type: boolean
              tags:
                description: Tags of the backup, limited to 32 tags and 4096 characters in total.
                type: object
                additionalProperties:
                  type: string
                  maxLength: 255
                maxProperties: 32
              server:
                description: The Nova server that the volume was attached to, if the backup is part of
                  a server backup.
                type: object
                required:
                - id
                - name
                - setID
                - volumes
                properties:
                  id:
                    description: ID of the server in Nova.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  name:
                    description: Name of the server.
                    type: string
                    maxLength: 255
                  setID:
                    description: The same in all backups that were made together. A restore of the server
                      never mixes sets.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  volumes:
                    description: 'The attached volumes: the boot volume first, then by device.'
                    type: array
                    items:
                      description: A volume of a server.
                      type: object
                      required:
                      - volumeID
                      properties:
                        volumeID:
                          description: ID of the volume in Cinder.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        device:
                          description: Device name according to Nova, for example /dev/vdb.
                          type: string
                          maxLength: 45
                        boot:
                          description: True if the server boots from this volume.
                          type: boolean
                        excluded:
                          description: True if the volume is left out on purpose. The set is complete
                            without it.
                          type: boolean
                    maxItems: 128
                  flavor:
                    description: The flavor. Unset if Nova did not describe the server.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of the flavor.
                        type: string
                        maxLength: 255
                      vcpus:
                        description: Number of virtual CPUs.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
                      ramMiB:
                        description: Memory in MiB.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
                      ephemeralGiB:
                        description: Size of the ephemeral disks, which no backup contains. Unset if there
                          are none, and before version 0.7.0.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
                  image:
                    description: Name, or else id, of the image that the server boots from, if its root
                      disk is not backed up. A root disk that is backed up is listed as the boot volume
                      instead.
                    type: string
                    maxLength: 255
                  availabilityZone:
                    description: Availability zone in Nova.
                    type: string
                    maxLength: 255
                  keyName:
                    description: Name of the key pair.
                    type: string
                    maxLength: 255
                  securityGroups:
                    description: Names of the security groups of all ports together.
                    type: array
                    items:
                      type: string
                      maxLength: 255
                    maxItems: 16
                  ports:
                    description: The network interfaces.
                    type: array
                    items:
                      description: A network interface of a server.
                      type: object
                      required:
                      - network
                      properties:
                        id:
                          description: ID of the port in Neutron.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        network:
                          description: Name of the network. If that is missing or ambiguous, its ID.
                          type: string
                          maxLength: 255
                        networkID:
                          description: ID of the network, whose name need not be unique. Unset before
                            version 0.7.0, or if Neutron could not be read.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        macAddress:
                          description: MAC address.
                          type: string
                          maxLength: 45
                        addresses:
                          description: Fixed and floating IP addresses.
                          type: array
                          items:
                            type: string
                            maxLength: 45
                          maxItems: 16
                        fixedAddresses:
                          description: Those of the addresses that are fixed. Unset before version 0.7.0.
                          type: array
                          items:
                            type: string
                            maxLength: 45
                          maxItems: 16
                        security:
                          description: Unset before version 0.6.0, if Neutron could not be read, or if
                            a RecoveryPoint has no space for it.
                          type: object
                          required:
                          - enabled
                          properties:
                            enabled:
                              description: False if port security is disabled, so that the port passes
                                all traffic.
                              type: boolean
                            groups:
                              description: Names of the security groups. A group whose name is missing
                                or ambiguous is listed by its ID.
                              type: array
                              items:
                                type: string
                                maxLength: 255
                              maxItems: 128
                            allowedAddressPairs:
                              description: The allowed address pairs.
                              type: array
                              items:
                                description: An address that a port may use besides its own, such as a
                                  virtual IP.
                                type: object
                                required:
                                - ipAddress
                                properties:
                                  ipAddress:
                                    description: IP address or CIDR.
                                    type: string
                                    maxLength: 45
                                  macAddress:
                                    description: MAC address. Unset if it is the port's own.
                                    type: string
                                    maxLength: 45
                              maxItems: 128
                            adminDown:
                              description: True if the port is disabled, so that it passes no traffic.
                              type: boolean
                    maxItems: 32
                  configDrive:
                    description: True if the server has a config drive.
                    type: boolean
                  state:
                    description: The status in Nova, such as ACTIVE, SHUTOFF or SHELVED_OFFLOADED. During
                      a resize or a migration, a guest that does not run has the status to which it returns.
                      Unset before version 0.7.0.
                    type: string
                    maxLength: 255
                  serverGroups:
                    description: The server groups that have the server. Unset before version 0.7.0, or
                      if Nova did not list them.
                    type: array
                    items:
                      description: A server group in Nova.
                      type: object
                      required:
                      - name
                      properties:
                        name:
                          description: Name of the group.
                          type: string
                          maxLength: 255
                        policy:
                          description: Its policy, such as anti-affinity.
                          type: string
                          maxLength: 255
                    maxItems: 16
                  run:
                    description: The run that selected the server. Unset before version 0.7.0, and if
                      only a volume was selected.
                    type: object
                    required:
                    - selection
                    - id
                    - serverCount
                    properties:
                      selection:
                        description: A digest of the project, and of what selects and excludes its servers.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                      id:
                        description: The same in all sets of the run, including those that a policy repeats.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                      serverCount:
                        description: The number of servers that the run was to back up, including those
                          that it had to skip.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
              snapshotTime:
                description: 'When the snapshot was taken: the recovery point.'
                type: string
                format: date-time
              sizeGiB:
                description: Size of the volume in GiB, rounded up.
                type: integer
                format: int64
                minimum: 0
              sizeBytes:
                description: Size of the volume in bytes.
                type: integer
                format: int64
                minimum: 0
              dataBytes:
                description: Number of bytes that are not zeros, which a restore has to transfer.
                type: integer
                format: int64
                minimum: 0
              storedBytes:
                description: Number of bytes that this backup added to the bank.
                type: integer
                format: int64
                minimum: 0
              encrypted:
                description: True if the backup is encrypted in the bank.
                type: boolean
              contentFormat:
                description: Disk image format that the content of the volume looks like, if any.
                type: string
                maxLength: 16
              fingerprint:
                description: Fingerprint of the content, in the form METHOD:HASH. Two backups with the
                  same METHOD and HASH contain the same data.
                type: string
                maxLength: 64
              baseBackupID:
                description: ID of the earlier backup whose unchanged chunks this one shares. A restore
                  does not need that backup.
                type: string
                maxLength: 26
              lockedUntil:
                description: When the S3 Object Lock of the backup in this bank expires or has expired,
                  according to its commit record. Unset if it has no lock.
                type: string
                format: date-time
              revision:
                description: For internal use. Records which fields the operator supported when it read
                  the backup.
                type: integer
                format: int64
                minimum: 0
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: volumebackuppolicies.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: 1ae8278b68210b0b
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: VolumeBackupPolicy
    listKind: VolumeBackupPolicyList
    plural: volumebackuppolicies
    singular: volumebackuppolicy
    shortNames:
    - vbp
    categories:
    - cinderbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Ready
      type: string
      description: True if the policy works as specified
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: RPO-Met
      type: string
      description: True if every volume has a recent good backup
      jsonPath: .status.conditions[?(@.type=="RPOMet")].status
    - name: Schedule
      type: string
      description: Schedule
      jsonPath: .spec.schedule
    - name: Suspend
      type: boolean
      description: True if the schedule is suspended
      jsonPath: .spec.suspend
    - name: Volumes
      type: integer
      description: Number of selected volumes
      jsonPath: .status.volumesSelected
    - name: Covered
      type: integer
      description: Selected volumes with a good backup
      jsonPath: .status.volumesCovered
    - name: Last-Success
      type: date
      description: When the last good backup was completed
      jsonPath: .status.lastSuccessTime
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Drilled
      type: string
      description: True if the last drills restored identical data
      jsonPath: .status.conditions[?(@.type=="Drilled")].status
      priority: 1
    - name: Next-Run
      type: string
      description: Next scheduled run
      jsonPath: .status.nextRunTime
      priority: 1
    - name: Missed
      type: integer
      description: Number of missed runs
      jsonPath: .status.missedRuns
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: VolumeBackupPolicy creates VolumeBackups of the selected volumes on a schedule, and
          deletes old ones. Deleting the policy does not delete its backups.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'VolumeBackupPolicy: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: The schedule, volumes, backup settings and retention rules. Every field can be
              changed at any time.
            type: object
            required:
            - schedule
            properties:
              schedule:
                description: Cron schedule with five fields (minute, hour, day of month, month, day of
                  week), or one of @hourly, @daily, @weekly, @monthly and @yearly. See docs/reference/policies.md.
                type: string
                maxLength: 128
                minLength: 1
              timeZone:
                description: Time zone of schedule and retention, for example Europe/Paris.
                type: string
                default: Etc/UTC
                maxLength: 64
                minLength: 1
              jitter:
                description: Delays each run by a time between zero and this duration. The delay differs
                  between policies and is constant for each of them, so that many policies do not start
                  at once.
                type: string
                maxLength: 24
                x-kubernetes-validations:
                - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                    1h30m or 7d
                  rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                    && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0' +
                    self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                    ''))].all(s, s >= 1 && s <= 2592000)
              startingDeadline:
                description: How late a run may start, for example after an outage of the operator or
                  the cloud. A later run is skipped and counts as missed. If unset, there is no deadline.
                type: string
                maxLength: 24
                x-kubernetes-validations:
                - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                    1h30m or 7d
                  rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                    && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0' +
                    self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                    ''))].all(s, s >= 1 && s <= 2592000)
              suspend:
                description: Suspends scheduled runs. See docs/policies.md.
                type: boolean
              trigger:
                description: Change it to any new text to start a run now. Once the VolumeBackups of that
                  run are created, status.lastTrigger has the same text (condition BackupsMade reports
                  any that were rejected). If no volume is selected, the trigger waits.
                type: string
                maxLength: 256
              selector:
                description: Selects the volumes to back up. A volume is selected if it matches any of
                  the fields and does not match exclude. This field is required, unless group is set.
                type: object
                properties:
                  volumeIDs:
                    description: IDs (UUIDs) of volumes in Cinder.
                    type: array
                    items:
                      type: string
                      maxLength: 36
                      x-kubernetes-validations:
                      - message: must be a volume's UUID as shown by `openstack volume list`; for a name
                          use volumeName
                        rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                    maxItems: 256
                  volumeNames:
                    description: 'Names of volumes in Cinder. Patterns are allowed: * matches any text,
                      ? one character, and [ab] one of the listed characters. Case-sensitive.'
                    type: array
                    items:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxItems: 64
                  metadata:
                    description: A volume must have all of these metadata entries in Cinder.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                    maxProperties: 32
                  persistentVolumeClaims:
                    description: Volumes of bound PersistentVolumeClaims in this namespace (driver cinder.csi.openstack.org).
                      At most 5000 are used.
                    type: object
                    required:
                    - matchLabels
                    properties:
                      matchLabels:
                        description: A PVC must have all of these labels.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 63
                        maxProperties: 32
                        x-kubernetes-validations:
                        - message: set at least one label; an empty map would match no or all PVCs by
                            mistake
                          rule: self.size() > 0
                  servers:
                    description: All volumes that are attached to these servers, and optionally their
                      root disks. See docs/servers.md.
                    type: object
                    properties:
                      ids:
                        description: IDs (UUIDs) of servers in Nova.
                        type: array
                        items:
                          type: string
                          maxLength: 36
                          x-kubernetes-validations:
                          - message: must be a server's UUID as shown by `openstack server list`; for
                              a name use names
                            rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                        maxItems: 256
                      names:
                        description: Names of servers in Nova, with patterns as in volumeNames.
                        type: array
                        items:
                          type: string
                          maxLength: 255
                          minLength: 1
                        maxItems: 64
                      metadata:
                        description: A server must have all of these metadata entries in Nova.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                        maxProperties: 32
                      rootDisks:
                        description: If true, the root disks of servers that boot from an image are backed
                          up too. Some clouds suspend the guest for that. If false, they are left out.
                          If unset, they are left out, and the policy is not Ready while status.rootDisksLeftOut
                          names a server.
                        type: boolean
                      skipEphemeralDisks:
                        description: Unless this is true, the policy is not Ready while a selected server
                          has an ephemeral disk, which Nova cannot copy.
                        type: boolean
                    x-kubernetes-validations:
                    - message: set at least one of ids, names and metadata
                      rule: has(self.ids) || has(self.names) || has(self.metadata)
                  remainingPVCs:
                    description: If true, selects the bound PVCs of this namespace that no other working
                      policy selects. See docs/reference/policies.md.
                    type: boolean
                  exclude:
                    description: Volumes to leave out, even if other fields match them.
                    type: object
                    properties:
                      volumeIDs:
                        description: IDs (UUIDs) of volumes in Cinder.
                        type: array
                        items:
                          type: string
                          maxLength: 36
                          x-kubernetes-validations:
                          - message: must be a volume's UUID as shown by `openstack volume list`; for
                              a name use volumeName
                            rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                        maxItems: 256
                      volumeNames:
                        description: 'Names of volumes in Cinder. Patterns are allowed: * matches any
                          text, ? one character, and [ab] one of the listed characters. Case-sensitive.'
                        type: array
                        items:
                          type: string
                          maxLength: 255
                          minLength: 1
                        maxItems: 64
                      metadata:
                        description: A volume must have all of these metadata entries in Cinder.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                        maxProperties: 32
                      persistentVolumeClaims:
                        description: Volumes of bound PersistentVolumeClaims in this namespace (driver
                          cinder.csi.openstack.org). At most 5000 are used.
                        type: object
                        required:
                        - matchLabels
                        properties:
                          matchLabels:
                            description: A PVC must have all of these labels.
                            type: object
                            additionalProperties:
                              type: string
                              maxLength: 63
                            maxProperties: 32
                            x-kubernetes-validations:
                            - message: set at least one label; an empty map would match no or all PVCs
                                by mistake
                              rule: self.size() > 0
                      servers:
                        description: All volumes that are attached to these servers. See docs/servers.md.
                        type: object
                        properties:
                          ids:
                            description: IDs (UUIDs) of servers in Nova.
                            type: array
                            items:
                              type: string
                              maxLength: 36
                              x-kubernetes-validations:
                              - message: must be a server's UUID as shown by `openstack server list`;
                                  for a name use names
                                rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                            maxItems: 256
                          names:
                            description: Names of servers in Nova, with patterns as in volumeNames.
                            type: array
                            items:
                              type: string
                              maxLength: 255
                              minLength: 1
                            maxItems: 64
                          metadata:
                            description: A server must have all of these metadata entries in Nova.
                            type: object
                            additionalProperties:
                              type: string
                              maxLength: 255
                            maxProperties: 32
                        x-kubernetes-validations:
                        - message: set at least one of ids, names and metadata
                          rule: has(self.ids) || has(self.names) || has(self.metadata)
                    x-kubernetes-validations:
                    - message: set at least one of volumeIDs, volumeNames, metadata, persistentVolumeClaims
                        and servers
                      rule: has(self.volumeIDs) || has(self.volumeNames) || has(self.metadata) || has(self.persistentVolumeClaims)
                        || has(self.servers)
                  excludeEphemeral:
                    description: 'If true, leaves out the generic ephemeral volumes of this namespace:
                      the PVCs that a Pod owns.'
                    type: boolean
                x-kubernetes-validations:
                - message: set at least one of volumeIDs, volumeNames, metadata, persistentVolumeClaims
                    and servers, or remainingPVCs
                  rule: has(self.volumeIDs) || has(self.volumeNames) || has(self.metadata) || has(self.persistentVolumeClaims)
                    || has(self.servers) || has(self.remainingPVCs) && self.remainingPVCs
              maxVolumes:
                description: Maximum number of volumes to back up, as a protection against a selector
                  that matches far too many. Condition Ready says how many are left out.
                type: integer
                format: int64
                default: 1000
                maximum: 10000
                minimum: 1
              template:
                description: Template for the VolumeBackups of this policy.
                type: object
                properties:
                  metadata:
                    description: Labels for the VolumeBackups.
                    type: object
                    default:
                      labels: {}
                    properties:
                      labels:
                        description: Labels for each VolumeBackup.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 63
                        maxProperties: 32
                        x-kubernetes-validations:
                        - message: 'labels of Argo CD, Flux and cinderbank are not allowed: a GitOps tool
                            would regard the backups as its own and prune them'
                          rule: self.all(key, key.size() <= 317 && !key.startsWith('argocd.argoproj.io/')
                            && !key.startsWith('kustomize.toolkit.fluxcd.io/') && !key.startsWith('helm.toolkit.fluxcd.io/')
                            && !key.startsWith('cinderbank.io/') && key != 'app.kubernetes.io/instance')
                  spec:
                    description: Spec of the VolumeBackups, without source, server, set, cancel, hold
                      and backupID. A change applies to new VolumeBackups.
                    type: object
                    properties:
                      cloudCredentialsRef:
                        description: Credentials for the OpenStack project of the volume. Required, unless
                          a ClusterBackupBank provides the only bank of the namespace.
                        type: object
                        properties:
                          secretName:
                            description: Name of a Secret in this namespace that has the OpenStack credentials
                              under the key clouds.yaml, in the standard format. For a private certificate
                              authority, add its certificate (PEM) under the key cacert.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                          cloudName:
                            description: Name of the entry under `clouds:` in clouds.yaml, for example
                              openstack.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of an entry below `clouds:` in clouds.yaml
                              rule: self.matches(r'^[^ ]+$')
                          nodesCloudName:
                            description: Name of a second entry in the same clouds.yaml, for the project
                              of the cluster's nodes. Set it to use the Device transport for volumes in
                              another project. The temporary or new volume is then transferred to the
                              nodes' project while it is attached.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of an entry below `clouds:` in clouds.yaml
                              rule: self.matches(r'^[^ ]+$')
                          clusterBank:
                            description: Name of a ClusterBackupBank whose credentials are used instead
                              of a Secret. They reach only the PVCs of this namespace, and work only with
                              the BackupBank of a ClusterBackupBank.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                        x-kubernetes-validations:
                        - message: set either secretName and cloudName, or only clusterBank
                          rule: 'has(self.clusterBank) ? !(has(self.secretName) || has(self.cloudName)
                            || has(self.nodesCloudName)) : has(self.secretName) && has(self.cloudName)'
                      bankRef:
                        description: The BackupBank that stores the backup. Required, unless a ClusterBackupBank
                          provides the only bank of the namespace.
                        type: object
                        required:
                        - name
                        properties:
                          name:
                            description: Name of an object in this namespace.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      backupName:
                        description: Name of the backup in the bank. It need not be unique. Defaults to
                          metadata.name.
                        type: string
                        maxLength: 255
                        minLength: 1
                      description:
                        description: Free text that is stored with the backup, for example its purpose.
                        type: string
                        maxLength: 1024
                      deletionPolicy:
                        description: 'What happens to the backup in the bank when this object is deleted:
                          Retain keeps it, Delete deletes it unless another cluster or namespace owns
                          it. Can be changed at any time.'
                        type: string
                        default: Retain
                        enum:
                        - Retain
                        - Delete
                      timeouts:
                        description: Timeouts of the individual steps, for example 90s, 15m or 1h30m.
                        type: object
                        default:
                          snapshot: 10m
                          clone: 1h
                          image: 6h
                          noProgress: 15m
                          attach: 5m
                        properties:
                          snapshot:
                            description: Timeout for Cinder to take the snapshot.
                            type: string
                            default: 10m
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                          clone:
                            description: Timeout for Cinder to create the temporary volume of a backup.
                            type: string
                            default: 1h
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                          image:
                            description: Timeout for Cinder to copy the volume into the temporary Glance
                              image or, in a restore, out of it. It also applies to each copy of a root
                              disk.
                            type: string
                            default: 6h
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                          noProgress:
                            description: A transfer that makes no progress for this long is started again.
                            type: string
                            default: 15m
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                          attach:
                            description: Timeout for a Job with an attached device to start. After it,
                              the transport Auto falls back to Glance.
                            type: string
                            default: 5m
                            maxLength: 24
                            x-kubernetes-validations:
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                      retryLimit:
                        description: Number of retries of a failed step before the phase becomes Failed.
                          Outages do not count.
                        type: integer
                        format: int64
                        default: 3
                        maximum: 100
                        minimum: 0
                      incremental:
                        description: Auto creates an incremental backup, which stores only the changes
                          since this site's newest usable backup of the volume, if there is one. Full
                          stores all data again.
                        type: string
                        default: Auto
                        enum:
                        - Auto
                        - Full
                      transport:
                        description: How the volume is read. Auto uses the first of Ceph, Device and Glance
                          that is possible. Raw and Vdi use Glance with that image format, and Qcow2 means
                          Glance. See docs/transport.md.
                        type: string
                        default: Auto
                        enum:
                        - Auto
                        - Ceph
                        - Device
                        - Glance
                        - Raw
                        - Vdi
                        - Qcow2
                      encryptedVolumes:
                        description: How to back up a volume that Cinder encrypts. Reencrypt reads the
                          plaintext from a device and encrypts it with the bank's encryption key. EscrowKey
                          copies the ciphertext through Glance, and stores the volume's key from the key
                          manager (Barbican) with it, encrypted with the bank's key. Both require an encrypted
                          bank, and anyone who has the bank's key can restore the volume at any site.
                          With Refuse, the backup fails before anything is created.
                        type: string
                        default: Reencrypt
                        enum:
                        - Reencrypt
                        - Refuse
                        - EscrowKey
                      rootDiskVolumeType:
                        description: Name or ID of an unencrypted volume type for the root disk of a server.
                          By default, Cinder chooses the type. Backups of volumes ignore this field. See
                          docs/servers.md.
                        type: string
                        maxLength: 255
                        minLength: 1
                      tags:
                        description: 'Labels that are stored with the backup, for example app: db. A restore
                          can select by them.'
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                        maxProperties: 32
                        x-kubernetes-validations:
                        - message: a tag's name must have 1 to 63 characters
                          rule: self.all(key, key.size() >= 1 && key.size() <= 63)
                      hooks:
                        description: Commands that run in Pods of this namespace, before and after the
                          snapshots of a set. See docs/hooks.md.
                        type: array
                        items:
                          description: Commands that run in Pods before and after the snapshots.
                          type: object
                          required:
                          - name
                          - podSelector
                          properties:
                            name:
                              description: Name of the hook, which is shown in messages.
                              type: string
                              maxLength: 63
                              x-kubernetes-validations:
                              - message: must be a name of lower-case letters, digits and -, such as shop-1
                                rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                            podSelector:
                              description: Selects the Pods in which the hook runs. It must match 1 to
                                16 running Pods. The hook runs in all of them in parallel.
                              type: object
                              required:
                              - matchLabels
                              properties:
                                matchLabels:
                                  description: A Pod must have all of these labels.
                                  type: object
                                  additionalProperties:
                                    type: string
                                    maxLength: 63
                                  maxProperties: 32
                                  x-kubernetes-validations:
                                  - message: set at least one label; an empty map would match all Pods
                                    rule: self.size() > 0
                            container:
                              description: Container in which the hook runs. It must be listed in the
                                Pod's annotation cinderbank.io/hook-containers, and defaults to the first
                                container listed there.
                              type: string
                              maxLength: 63
                              x-kubernetes-validations:
                              - message: must be a name of lower-case letters, digits and -, such as shop-1
                                rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                            before:
                              description: Command that runs with `sh -ec` before the snapshots. Read
                                passwords from the container's environment or files.
                              type: string
                              maxLength: 2048
                              minLength: 1
                            readyLine:
                              description: If set, the snapshots begin when `before` prints this line.
                                Use it for a database lock that is released when its session ends. The
                                command must keep running until its standard input is closed after the
                                snapshots, and then exit with code 0.
                              type: string
                              maxLength: 255
                              x-kubernetes-validations:
                              - message: must be one line of ASCII
                                rule: self.matches(r'^[ -~]+$')
                            after:
                              description: Command that runs with `sh -ec` after the snapshots, even if
                                `before` failed. It is tried up to three times.
                              type: string
                              maxLength: 2048
                              minLength: 1
                            timeout:
                              description: Timeout for each command.
                              type: string
                              default: 30s
                              maxLength: 24
                              x-kubernetes-validations:
                              - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s,
                                  such as 15m, 1h30m or 7d
                                rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                  && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                  * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                  + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                            maxFreeze:
                              description: Maximum time that the application stays frozen after `before`.
                                The container then thaws it automatically. This counts as a hook error.
                              type: string
                              default: 2m
                              maxLength: 24
                              x-kubernetes-validations:
                              - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s,
                                  such as 15m, 1h30m or 7d
                                rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                  && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                  * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                  + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                            onError:
                              description: What happens if the hook fails. With Fail, the backups of the
                                set fail. With Continue, they are created, and their condition Consistent
                                is False.
                              type: string
                              default: Fail
                              enum:
                              - Fail
                              - Continue
                          x-kubernetes-validations:
                          - message: set before, after or both
                            rule: has(self.before) || has(self.after)
                          - message: readyLine needs before, which prints it
                            rule: has(self.before) || !has(self.readyLine)
                        maxItems: 8
                        x-kubernetes-validations:
                        - message: each hook needs a unique name
                          rule: self.all(a, self.exists_one(b, a.name == b.name))
                      copies:
                        description: 'Not supported: use spec.copyTo of the BackupBank. The field makes
                          no copies, and stops the retention of a policy. See docs/copies.md.'
                        type: array
                        items:
                          description: Another bank that gets a copy of the backup.
                          type: object
                          required:
                          - bankRef
                          properties:
                            bankRef:
                              description: The BackupBank that gets the copy. It must have the same site
                                as the bank of the backup.
                              type: object
                              required:
                              - name
                              properties:
                                name:
                                  description: Name of an object in this namespace.
                                  type: string
                                  maxLength: 253
                                  x-kubernetes-validations:
                                  - message: must be the name of a Kubernetes object in this namespace,
                                      such as openstack
                                    rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                            plainCopy:
                              description: Whether an encrypted backup may be copied into a bank without
                                encryption.
                              type: string
                              default: Refused
                              enum:
                              - Refused
                              - Allowed
                        maxItems: 8
              retention:
                description: Retention rules, which apply to each volume separately. A good backup is
                  kept if any keep rule matches it, or if there are no keep rules. If unset, all good
                  backups and the newest 3 failed backups of each volume are kept. In the bank of a ClusterBackupBank,
                  its keep rules apply too.
                type: object
                default:
                  minGood: 1
                  failedLast: 3
                  dryRun: false
                properties:
                  keepLast:
                    description: Keeps this many of the newest backups.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepHourly:
                    description: Keeps the newest backup of each of the last N hours that have a backup.
                      Hours, days, weeks, months and years follow spec.timeZone.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepDaily:
                    description: Keeps the newest backup of each of the last N days that have a backup.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepWeekly:
                    description: Keeps the newest backup of each of the last N weeks that have a backup.
                      Weeks begin on Monday.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepMonthly:
                    description: Keeps the newest backup of each of the last N months that have a backup.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepYearly:
                    description: Keeps the newest backup of each of the last N years that have a backup.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepWithin:
                    description: Keeps all backups that are at most this much older than the newest good
                      one of their volume, for example 36h, 90d or 1y6mo. A month has 31 days, a year
                      366.
                    type: string
                    maxLength: 30
                    x-kubernetes-validations:
                    - message: must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo
                      rule: self.matches(r'^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$')
                  minGood:
                    description: Always keeps this many of the newest good backups, regardless of the
                      keep rules. A backup is good if it is Completed, is present in the bank, and no
                      check has found damage.
                    type: integer
                    format: int64
                    default: 1
                    maximum: 1000
                    minimum: 1
                  failedLast:
                    description: Keeps this many of the newest failed VolumeBackups, so that users can
                      read their errors; they have no data in the bank. The newest one is always kept
                      until there is a newer good backup.
                    type: integer
                    format: int64
                    default: 3
                    maximum: 1000
                    minimum: 0
                  maxDeletesPerRun:
                    description: Maximum number of VolumeBackups to delete between two runs. Failed ones
                      are deleted first, then the oldest. Defaults to twice the number of volumes with
                      backups, and at least 10.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  dryRun:
                    description: If true, retention deletes nothing, and status.retention.preview shows
                      what it would delete.
                    type: boolean
                  includeReplaced:
                    description: If true, the retention rules treat the backups of a volume and of the
                      restored volume that replaced it as one history. Otherwise all backups of the old
                      volume are kept, because after a rollback they are the only backups of its later
                      data.
                    type: boolean
                  adopt:
                    description: Creates VolumeBackups for the backups in status.earlierBackups. The bank
                      does not record which of them had spec.hold. With Keep, retention does not delete
                      adopted backups, so that you can set spec.hold again. With Prune, it applies to
                      them. If unset, nothing is adopted, and previously adopted backups are kept. See
                      docs/policies.md.
                    type: string
                    enum:
                    - Keep
                    - Prune
                  expireGoneAfter:
                    description: Deletes all backups of a volume after it has been missing from Cinder
                      for this long, for example 90d or 6mo. docs/reference/policies.md has the exceptions.
                      If unset, the last backups of a deleted volume do not expire.
                    type: string
                    maxLength: 30
                    x-kubernetes-validations:
                    - message: must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo
                      rule: self.matches(r'^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$')
              repeat:
                description: How failed backups are retried before the next run. The volumes of a server
                  are retried together. If the policy has hooks, all volumes are.
                type: object
                properties:
                  limit:
                    description: Maximum number of retries after each run. The value 0 disables retries.
                      Each retry runs the hooks again.
                    type: integer
                    format: int64
                    default: 3
                    maximum: 6
                    minimum: 0
                  delay:
                    description: Delay between a failure and the first retry. Each further delay is four
                      times as long as the previous one.
                    type: string
                    default: 10m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
              drill:
                description: Schedules drills (restore tests). See docs/verification.md.
                type: object
                properties:
                  interval:
                    description: Minimum time between two drilled backups of a volume. A drill tests the
                      newest good backup when it is at least this much newer than the last backup that
                      was tested.
                    type: string
                    default: 168h
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  maxConcurrent:
                    description: Maximum number of drills of this policy that run concurrently. They use
                      the same transfer slots of the operator as backups.
                    type: integer
                    format: int64
                    default: 1
                    maximum: 100
                    minimum: 1
                  volumeType:
                    description: Volume type of the scratch volumes. An encrypted type requires the Device
                      transport. Defaults to the type of the backed-up volume.
                    type: string
                    maxLength: 255
                    minLength: 1
                  availabilityZone:
                    description: Availability zone of the scratch volumes. Defaults to the zone of the
                      volume.
                    type: string
                    maxLength: 255
                    minLength: 1
                  every:
                    description: Number of runs from one drilled backup of a volume to the next. It overrides
                      interval.
                    type: integer
                    format: int64
                    maximum: 1000000
                    minimum: 1
                  successfulHistoryLimit:
                    description: Number of passed drills to keep per volume. The last drill of each volume
                      is always kept.
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 1
                  failedHistoryLimit:
                    description: Number of drills that could not run to keep per volume. Defaults to 3
                      if `every` is set.
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 0
              restore:
                description: How to populate a new PVC whose dataSourceRef names this policy. See docs/restore-pvc.md.
                type: object
                properties:
                  bankRef:
                    description: The BackupBank to read from. Defaults to that of the template.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  site:
                    description: Selects only backups that this site wrote. Defaults to any site.
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                    - message: must be a short name of lower-case letters, digits and -, such as paris-1
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                  asOf:
                    description: Selects the newest backup whose snapshot was taken at or before this
                      time. Defaults to the current time.
                    type: string
                    format: date-time
                  mappings:
                    description: Volume types and zones to use instead of those of the backed-up volume.
                    type: object
                    properties:
                      volumeType:
                        description: 'Maps original volume types to those of this site, for example ssd:
                          nvme.'
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                          minLength: 1
                        maxProperties: 64
                        x-kubernetes-validations:
                        - message: a name must have 1 to 255 characters
                          rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                      availabilityZone:
                        description: 'Maps original availability zones to those of this site, for example
                          az1: nova.'
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                          minLength: 1
                        maxProperties: 64
                        x-kubernetes-validations:
                        - message: a name must have 1 to 255 characters
                          rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                      storageClass:
                        description: 'Maps original StorageClasses to those of this cluster, for example
                          fast: premium.'
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                          minLength: 1
                        maxProperties: 64
                        x-kubernetes-validations:
                        - message: a name must have 1 to 255 characters
                          rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  emptyIfNone:
                    description: Gives a PVC an empty volume if the bank has no backup of it. If unset,
                      such a PVC stays Pending.
                    type: object
                    required:
                    - bankID
                    properties:
                      bankID:
                        description: The expected status.bankID of the BackupBank. It prevents a wrong
                          bucket or prefix, which has no backups either, from resulting in an empty volume.
                        type: string
                        maxLength: 64
                        minLength: 1
              rpo:
                description: 'Recovery point objective: the maximum age of the newest good backup of each
                  volume, made by this policy. Condition RPOMet says whether it is met, also during an
                  outage of the cloud.'
                type: string
                maxLength: 24
                x-kubernetes-validations:
                - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                    1h30m or 7d
                  rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                    && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0' +
                    self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                    ''))].all(s, s >= 1 && s <= 2592000)
              group:
                description: Selects the volumes of a Cinder group instead of selector. They are backed
                  up as a set, without a group snapshot.
                type: object
                required:
                - groupID
                properties:
                  groupID:
                    description: ID (UUID) of the group in Cinder. A run backs up the volumes that the
                      group has at that time.
                    type: string
                    maxLength: 36
                    x-kubernetes-validations:
                    - message: must be a group's UUID as shown by `openstack volume group list`
                      rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                  consistency:
                    description: Whether the backups must capture the same point in time, which requires
                      hooks. If it is Declared or Required and there are no hooks, the backups are still
                      created, but the policy is not Ready. The condition OneMoment shows the result.
                    type: string
                    default: Preferred
                    enum:
                    - Preferred
                    - Declared
                    - Required
              verify:
                description: 'Not supported: use spec.maintenance.check of the BackupBank. No BankCheck
                  is started, and the policy is not Ready.'
                type: object
                required:
                - schedule
                properties:
                  schedule:
                    description: Cron schedule in the format of spec.schedule. spec.timeZone, spec.jitter
                      and spec.suspend apply to it.
                    type: string
                    maxLength: 128
                    minLength: 1
                  level:
                    description: 'Level of the BankChecks: Manifest, Existence, Sample or Full.'
                    type: string
                    default: Sample
                    enum:
                    - Manifest
                    - Existence
                    - Sample
                    - Full
                  samplePercent:
                    description: Percentage of chunks that each BankCheck reads at level Sample. Each
                      continues where the previous one ended.
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 1
                  successfulHistoryLimit:
                    description: Number of BankChecks of each bank that are kept if they found it intact.
                      The last one is always kept.
                    type: integer
                    format: int64
                    default: 3
                    maximum: 100
                    minimum: 0
                  failedHistoryLimit:
                    description: Number of other BankChecks of each bank that are kept.
                    type: integer
                    format: int64
                    default: 3
                    maximum: 100
                    minimum: 0
                x-kubernetes-validations:
                - message: samplePercent is required with level Sample, and not allowed otherwise
                  rule: has(self.samplePercent) == (!has(self.level) || self.level == 'Sample')
              concurrencyPolicy:
                description: What a run does with a volume whose previous backup is still running. Forbid,
                  the default, skips the volume. Allow creates another backup, and Replace also cancels
                  the previous one. Both skip a volume with 10 running backups. The field has no effect
                  with group.
                type: string
                enum:
                - Allow
                - Forbid
                - Replace
            x-kubernetes-validations:
            - message: set exactly one of selector and group
              rule: '[has(self.selector), has(self.group)].filter(one, one).size() == 1'
          status:
            description: The state of the policy. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              conditions:
                description: Ready is True if the policy works as specified. RPOMet is True if the newest
                  good backup of every volume is younger than spec.rpo. RetentionApplied is True if all
                  expired backups have been deleted. BackupsMade is present, and False, only if the last
                  run could not create all its backups. Drilled is True if the last drill of each volume
                  restored identical data. BackupsSucceeded is False if the last backup of a volume failed,
                  is Stalled or is lost. Consistent is present only with hooks, and is True if the newest
                  good backups of all volumes were taken during the same freeze. TeamPoliciesOnTime is
                  present, and False, only while a default policy stands in for a team's policy. Suspended
                  is present only while the whole namespace is suspended (docs/suspend.md).
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              nextRunTime:
                description: When the next scheduled run starts.
                type: string
                format: date-time
              lastRunTime:
                description: Scheduled time of the last run.
                type: string
                format: date-time
              lastSuccessTime:
                description: When the last good backup was completed.
                type: string
                format: date-time
              resumeTime:
                description: For internal use. When the last suspension of the namespace ended.
                type: string
                format: date-time
              missedRuns:
                description: Total number of missed runs.
                type: integer
                format: int64
                minimum: 0
              lastMissedTime:
                description: Scheduled time of the last missed run.
                type: string
                format: date-time
              lastTrigger:
                description: The last spec.trigger whose run is done.
                type: string
                maxLength: 256
              run:
                description: The current run.
                type: object
                required:
                - time
                properties:
                  time:
                    description: Scheduled time of the run, or the time at which a run outside the schedule
                      began.
                    type: string
                    format: date-time
                  trigger:
                    description: The spec.trigger that started it; unset for a scheduled run.
                    type: string
                    maxLength: 256
                  repeat:
                    description: For internal use. True if the run only retries failed backups.
                    type: boolean
              scheduledUntil:
                description: For internal use. All scheduled times up to this one were run, missed or
                  suspended.
                type: string
                format: date-time
              observedSchedule:
                description: For internal use. The schedule and time zone that scheduledUntil refers to.
                type: string
                maxLength: 256
              lastRepeatTime:
                description: For internal use. When the failed backups of the last run were last retried.
                type: string
                format: date-time
              nextRepeatTime:
                description: When failed backups will be retried next.
                type: string
                format: date-time
              deletedInRun:
                description: Number of VolumeBackups that retention has deleted since the last run began.
                type: integer
                format: int64
                minimum: 0
              volumesSelected:
                description: Number of volumes that the selector matches.
                type: integer
                format: int64
                minimum: 0
              volumesCovered:
                description: Number of selected volumes with a good backup.
                type: integer
                format: int64
                minimum: 0
              volumes:
                description: A partial list of the selected volumes, beginning with the oldest recovery
                  point.
                type: array
                items:
                  description: A volume that the policy selects.
                  type: object
                  required:
                  - volumeID
                  properties:
                    volumeID:
                      description: ID of the volume in Cinder.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the volume in Cinder.
                      type: string
                      maxLength: 255
                    recoveryPoint:
                      description: Snapshot time of the newest good backup of the volume. Unset if it
                        has none.
                      type: string
                      format: date-time
                    createdTime:
                      description: For internal use. When the volume was created; only set if it has no
                        good backup.
                      type: string
                      format: date-time
                maxItems: 20
              selectedVolumeIDs:
                description: For internal use. IDs of all selected volumes. Set only if status.volumes
                  does not list them all.
                type: array
                items:
                  type: string
                  maxLength: 64
                  pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                maxItems: 10000
              lateVolumeIDs:
                description: IDs of the volumes that miss spec.rpo. Unset if there are none.
                type: array
                items:
                  type: string
                  maxLength: 64
                  pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                maxItems: 10000
              oldestRecoveryPoint:
                description: The oldest recovery point among the selected volumes, which is compared with
                  spec.rpo. For a volume without a backup, the creation time of the volume or of the policy
                  is used.
                type: string
                format: date-time
              lostVolumes:
                description: A partial list of the volumes that have stopped matching the selector but
                  still exist.
                type: array
                items:
                  description: A volume that the policy selects.
                  type: object
                  required:
                  - volumeID
                  properties:
                    volumeID:
                      description: ID of the volume in Cinder.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the volume in Cinder.
                      type: string
                      maxLength: 255
                    recoveryPoint:
                      description: Snapshot time of the newest good backup of the volume. Unset if it
                        has none.
                      type: string
                      format: date-time
                    createdTime:
                      description: For internal use. When the volume was created; only set if it has no
                        good backup.
                      type: string
                      format: date-time
                maxItems: 20
              releasedVolumeIDs:
                description: For internal use. Volumes that were deliberately removed from the selection
                  by exclude, a change of the selector, or a restore.
                type: array
                items:
                  type: string
                  maxLength: 64
                  pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                maxItems: 10000
              observedSelector:
                description: For internal use. Digest of spec.selector without exclude, which the operator
                  uses to detect changes.
                type: string
                maxLength: 64
              retention:
                description: Result of the retention rules.
                type: object
                required:
                - kept
                properties:
                  kept:
                    description: Number of VolumeBackups that are kept.
                    type: integer
                    format: int64
                    minimum: 0
                  toDelete:
                    description: Number of VolumeBackups that will be deleted or, with dryRun, that would
                      be deleted.
                    type: integer
                    format: int64
                    minimum: 0
                  preview:
                    description: A partial list of the retention decisions. It begins with the VolumeBackups
                      to delete, oldest first, followed by the newest ones that are kept.
                    type: array
                    items:
                      description: The decision of retention about one backup.
                      type: object
                      required:
                      - name
                      - recoveryPoint
                      - kept
                      - why
                      properties:
                        name:
                          description: Name of the VolumeBackup.
                          type: string
                          maxLength: 253
                          x-kubernetes-validations:
                          - message: must be the name of a Kubernetes object in this namespace, such as
                              openstack
                            rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                        recoveryPoint:
                          description: Snapshot time of the backup.
                          type: string
                          format: date-time
                        kept:
                          description: True if the backup is kept.
                          type: boolean
                        why:
                          description: Why the backup is kept or deleted. docs/reference/policies.md explains
                            the values.
                          type: array
                          items:
                            type: string
                            maxLength: 32
                          maxItems: 10
                    maxItems: 20
                  going:
                    description: For internal use. Written only by version 0.6.0 and earlier. Use toDelete.
                    type: integer
                    format: int64
                    minimum: 0
                  deletedInRun:
                    description: For internal use. Written only by version 0.6.0 and earlier. Use status.deletedInRun.
                    type: integer
                    format: int64
                    minimum: 0
              earlierBackups:
                description: Backups of this policy in the bank that have no VolumeBackup, for example
                  because the cluster was rebuilt. Unset if there are none.
                type: object
                required:
                - count
                properties:
                  count:
                    description: Number of such backups that this policy created. spec.retention.adopt
                      creates VolumeBackups for them.
                    type: integer
                    format: int64
                    minimum: 0
                  volumes:
                    description: Number of volumes that these backups belong to.
                    type: integer
                    format: int64
                    minimum: 0
                  oldestTime:
                    description: Snapshot time of the oldest of these backups.
                    type: string
                    format: date-time
                  newestTime:
                    description: Snapshot time of the newest of these backups.
                    type: string
                    format: date-time
                  unproven:
                    description: Number of other backups that may belong to this policy, but do not record
                      it. They are never adopted.
                    type: integer
                    format: int64
                    minimum: 0
              goneVolumes:
                description: Volumes that are missing from Cinder and whose backups will expire. Set only
                  with spec.retention.expireGoneAfter.
                type: array
                items:
                  description: A volume with backups of this policy that Cinder does not have any more.
                  type: object
                  required:
                  - volumeID
                  - sinceTime
                  properties:
                    volumeID:
                      description: ID that the volume had in Cinder.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    sinceTime:
                      description: When Cinder first reported the volume as missing. spec.retention.expireGoneAfter
                        counts from this time.
                      type: string
                      format: date-time
                maxItems: 2000
              unprotected:
                description: Volumes of the project that no policy in this namespace backs up. If several
                  policies use the same cloud credentials, only the first one by name reports them.
                type: object
                required:
                - count
                properties:
                  count:
                    description: Number of these volumes.
                    type: integer
                    format: int64
                    minimum: 0
                  volumes:
                    description: A partial list of these volumes, sorted by ID.
                    type: array
                    items:
                      description: A volume that the policy selects.
                      type: object
                      required:
                      - volumeID
                      properties:
                        volumeID:
                          description: ID of the volume in Cinder.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        name:
                          description: Name of the volume in Cinder.
                          type: string
                          maxLength: 255
                        recoveryPoint:
                          description: Snapshot time of the newest good backup of the volume. Unset if
                            it has none.
                          type: string
                          format: date-time
                        createdTime:
                          description: For internal use. When the volume was created; only set if it has
                            no good backup.
                          type: string
                          format: date-time
                    maxItems: 20
              rootDisksLeftOut:
                description: Selected servers whose root disk is not backed up. Unset if spec.selector.servers.rootDisks
                  is true or false.
                type: object
                required:
                - count
                properties:
                  count:
                    description: Number of these servers.
                    type: integer
                    format: int64
                    minimum: 0
                  servers:
                    description: A partial list of their names.
                    type: array
                    items:
                      type: string
                      maxLength: 255
                    maxItems: 20
              verify:
                description: For internal use. Written only by version 0.6.0 and earlier, for spec.verify.
                  Use status.nextCheckTime of the BackupBank.
                type: object
                properties:
                  nextRunTime:
                    description: When the next BankChecks are created.
                    type: string
                    format: date-time
                  lastRunTime:
                    description: Scheduled time of the last BankChecks.
                    type: string
                    format: date-time
                  runs:
                    description: Number of runs, which is the seed of the next one.
                    type: integer
                    format: int64
                    minimum: 0
                  missedRuns:
                    description: Total number of missed runs.
                    type: integer
                    format: int64
                    minimum: 0
                  scheduledUntil:
                    description: All scheduled times up to this one were run, missed or suspended.
                    type: string
                    format: date-time
                  observedSchedule:
                    description: The schedule and time zone that scheduledUntil refers to.
                    type: string
                    maxLength: 256
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: volumebackups.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: 382e7ba595d4a838
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: VolumeBackup
    listKind: VolumeBackupList
    plural: volumebackups
    singular: volumebackup
    shortNames:
    - vbk
    categories:
    - cinderbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Phase
      type: string
      description: Phase of the backup
      jsonPath: .status.phase
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Progress
      type: string
      description: Percent, speed and remaining time
      jsonPath: .status.progress.summary
    - name: Volume
      type: string
      description: Name of the volume
      jsonPath: .status.source.name
    - name: Size-GiB
      type: integer
      description: Provisioned size
      jsonPath: .status.source.sizeGiB
    - name: Bank
      type: string
      description: The BackupBank
      jsonPath: .spec.bankRef.name
    - name: Snapshot-Time
      type: date
      description: Time of the snapshot
      jsonPath: .status.snapshotTime
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: PVC
      type: string
      description: The PVC of the volume
      jsonPath: .status.persistentVolumeClaim.name
    - name: Transport
      type: string
      description: Device, Raw or Vdi
      jsonPath: .status.transport
      priority: 1
    - name: Volume-ID
      type: string
      description: The volume in Cinder
      jsonPath: .status.source.volumeID
      priority: 1
    - name: Backup-ID
      type: string
      description: ID of the backup, for a restore at any site
      jsonPath: .status.backupID
      priority: 1
    - name: Locked-Until
      type: string
      description: When the Object Lock of the backup expires
      jsonPath: .status.lockedUntil
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: VolumeBackup backs up one OpenStack Cinder volume into a BackupBank. It runs once.
          Deleting the object keeps the backup, unless spec.deletionPolicy is Delete.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'VolumeBackup: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: What to back up, and where to. Only deletionPolicy, cancel, hold and copies can
              be changed later.
            type: object
            required:
            - source
            properties:
              source:
                description: The volume to back up. It may be in use.
                type: object
                properties:
                  volumeID:
                    description: ID (UUID) of the volume in Cinder.
                    type: string
                    maxLength: 36
                    x-kubernetes-validations:
                    - message: must be a volume's UUID as shown by `openstack volume list`; for a name
                        use volumeName
                      rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                  volumeName:
                    description: Name of the volume in Cinder. If several volumes of the project have
                      this name, the backup fails.
                    type: string
                    maxLength: 255
                    minLength: 1
                  persistentVolumeClaim:
                    description: A PersistentVolumeClaim in this namespace whose volume is backed up.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of a PersistentVolumeClaim in this namespace, bound to a volume
                          of cinder.csi.openstack.org. It is looked up once, when the backup begins.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  snapshotID:
                    description: ID (UUID) of an existing snapshot in Cinder to back up. No new snapshot
                      is taken, and this one is never deleted. It must be available, and must exist until
                      the phase Imaging has ended.
                    type: string
                    maxLength: 36
                    x-kubernetes-validations:
                    - message: must be a snapshot's UUID, as shown by `openstack volume snapshot list`
                      rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                  rootDiskOf:
                    description: ID of a server that boots from an image. Its root disk is backed up,
                      and some clouds suspend the guest for that. See docs/servers.md.
                    type: string
                    maxLength: 36
                    x-kubernetes-validations:
                    - message: must be a server's UUID, as shown by `openstack server list`
                      rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                x-kubernetes-validations:
                - message: set exactly one of volumeID, volumeName, persistentVolumeClaim, snapshotID
                    and rootDiskOf
                  rule: '[has(self.volumeID), has(self.volumeName), has(self.persistentVolumeClaim), has(self.snapshotID),
                    has(self.rootDiskOf)].filter(one, one).size() == 1'
              cloudCredentialsRef:
                description: Credentials for the OpenStack project of the volume. Required, unless a ClusterBackupBank
                  provides the only bank of the namespace.
                type: object
                properties:
                  secretName:
                    description: Name of a Secret in this namespace that has the OpenStack credentials
                      under the key clouds.yaml, in the standard format. For a private certificate authority,
                      add its certificate (PEM) under the key cacert.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  cloudName:
                    description: Name of the entry under `clouds:` in clouds.yaml, for example openstack.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
                  nodesCloudName:
                    description: Name of a second entry in the same clouds.yaml, for the project of the
                      cluster's nodes. Set it to use the Device transport for volumes in another project.
                      The temporary or new volume is then transferred to the nodes' project while it is
                      attached.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
                  clusterBank:
                    description: Name of a ClusterBackupBank whose credentials are used instead of a Secret.
                      They reach only the PVCs of this namespace, and work only with the BackupBank of
                      a ClusterBackupBank.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                x-kubernetes-validations:
                - message: set either secretName and cloudName, or only clusterBank
                  rule: 'has(self.clusterBank) ? !(has(self.secretName) || has(self.cloudName) || has(self.nodesCloudName))
                    : has(self.secretName) && has(self.cloudName)'
              bankRef:
                description: The BackupBank that stores the backup. Required, unless a ClusterBackupBank
                  provides the only bank of the namespace.
                type: object
                required:
                - name
                properties:
                  name:
                    description: Name of an object in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
              server:
                description: Description of the Nova server that the volume is attached to, which is stored
                  with the backup. It is set by a policy with selector.servers, and by `cinderbank backup
                  --server`.
                type: object
                required:
                - id
                - name
                - setID
                - volumes
                properties:
                  id:
                    description: ID of the server in Nova.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  name:
                    description: Name of the server.
                    type: string
                    maxLength: 255
                  setID:
                    description: The same in all backups that were made together. A restore of the server
                      never mixes sets.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  volumes:
                    description: 'The attached volumes: the boot volume first, then by device.'
                    type: array
                    items:
                      description: A volume of a server.
                      type: object
                      required:
                      - volumeID
                      properties:
                        volumeID:
                          description: ID of the volume in Cinder.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        device:
                          description: Device name according to Nova, for example /dev/vdb.
                          type: string
                          maxLength: 45
                        boot:
                          description: True if the server boots from this volume.
                          type: boolean
                        excluded:
                          description: True if the volume is left out on purpose. The set is complete
                            without it.
                          type: boolean
                    maxItems: 128
                  flavor:
                    description: The flavor. Unset if Nova did not describe the server.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of the flavor.
                        type: string
                        maxLength: 255
                      vcpus:
                        description: Number of virtual CPUs.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
                      ramMiB:
                        description: Memory in MiB.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
                      ephemeralGiB:
                        description: Size of the ephemeral disks, which no backup contains. Unset if there
                          are none, and before version 0.7.0.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
                  image:
                    description: Name, or else id, of the image that the server boots from, if its root
                      disk is not backed up. A root disk that is backed up is listed as the boot volume
                      instead.
                    type: string
                    maxLength: 255
                  availabilityZone:
                    description: Availability zone in Nova.
                    type: string
                    maxLength: 255
                  keyName:
                    description: Name of the key pair.
                    type: string
                    maxLength: 255
                  securityGroups:
                    description: Names of the security groups of all ports together.
                    type: array
                    items:
                      type: string
                      maxLength: 255
                    maxItems: 16
                  ports:
                    description: The network interfaces.
                    type: array
                    items:
                      description: A network interface of a server.
                      type: object
                      required:
                      - network
                      properties:
                        id:
                          description: ID of the port in Neutron.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        network:
                          description: Name of the network. If that is missing or ambiguous, its ID.
                          type: string
                          maxLength: 255
                        networkID:
                          description: ID of the network, whose name need not be unique. Unset before
                            version 0.7.0, or if Neutron could not be read.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        macAddress:
                          description: MAC address.
                          type: string
                          maxLength: 45
                        addresses:
                          description: Fixed and floating IP addresses.
                          type: array
                          items:
                            type: string
                            maxLength: 45
                          maxItems: 16
                        fixedAddresses:
                          description: Those of the addresses that are fixed. Unset before version 0.7.0.
                          type: array
                          items:
                            type: string
                            maxLength: 45
                          maxItems: 16
                        security:
                          description: Unset before version 0.6.0, if Neutron could not be read, or if
                            a RecoveryPoint has no space for it.
                          type: object
                          required:
                          - enabled
                          properties:
                            enabled:
                              description: False if port security is disabled, so that the port passes
                                all traffic.
                              type: boolean
                            groups:
                              description: Names of the security groups. A group whose name is missing
                                or ambiguous is listed by its ID.
                              type: array
                              items:
                                type: string
                                maxLength: 255
                              maxItems: 128
                            allowedAddressPairs:
                              description: The allowed address pairs.
                              type: array
                              items:
                                description: An address that a port may use besides its own, such as a
                                  virtual IP.
                                type: object
                                required:
                                - ipAddress
                                properties:
                                  ipAddress:
                                    description: IP address or CIDR.
                                    type: string
                                    maxLength: 45
                                  macAddress:
                                    description: MAC address. Unset if it is the port's own.
                                    type: string
                                    maxLength: 45
                              maxItems: 128
                            adminDown:
                              description: True if the port is disabled, so that it passes no traffic.
                              type: boolean
                    maxItems: 32
                  configDrive:
                    description: True if the server has a config drive.
                    type: boolean
                  state:
                    description: The status in Nova, such as ACTIVE, SHUTOFF or SHELVED_OFFLOADED. During
                      a resize or a migration, a guest that does not run has the status to which it returns.
                      Unset before version 0.7.0.
                    type: string
                    maxLength: 255
                  serverGroups:
                    description: The server groups that have the server. Unset before version 0.7.0, or
                      if Nova did not list them.
                    type: array
                    items:
                      description: A server group in Nova.
                      type: object
                      required:
                      - name
                      properties:
                        name:
                          description: Name of the group.
                          type: string
                          maxLength: 255
                        policy:
                          description: Its policy, such as anti-affinity.
                          type: string
                          maxLength: 255
                    maxItems: 16
                  run:
                    description: The run that selected the server. Unset before version 0.7.0, and if
                      only a volume was selected.
                    type: object
                    required:
                    - selection
                    - id
                    - serverCount
                    properties:
                      selection:
                        description: A digest of the project, and of what selects and excludes its servers.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                      id:
                        description: The same in all sets of the run, including those that a policy repeats.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                      serverCount:
                        description: The number of servers that the run was to back up, including those
                          that it had to skip.
                        type: integer
                        format: int64
                        maximum: 1099511627776
                        minimum: 0
              backupName:
                description: Name of the backup in the bank. It need not be unique. Defaults to metadata.name.
                type: string
                maxLength: 255
                minLength: 1
              backupID:
                description: ID of an existing backup of this source that this site wrote to the bank.
                  The object adopts that backup instead of taking a snapshot. A policy with retention.adopt
                  sets this field.
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                    of a VolumeBackup'
                  rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
              description:
                description: Free text that is stored with the backup, for example its purpose.
                type: string
                maxLength: 1024
              deletionPolicy:
                description: 'What happens to the backup in the bank when this object is deleted: Retain
                  keeps it, Delete deletes it unless another cluster or namespace owns it. Can be changed
                  at any time.'
                type: string
                default: Retain
                enum:
                - Retain
                - Delete
              cancel:
                description: Set to true to stop the operation and clean up. The phase then becomes Canceled.
                  The field cannot be set back to false, and has no effect once the phase is final.
                type: boolean
              hold:
                description: While true, the backup in the bank is not deleted. If deletionPolicy is Delete,
                  the deletion of this object waits. Can be changed at any time.
                type: boolean
              timeouts:
                description: Timeouts of the individual steps, for example 90s, 15m or 1h30m.
                type: object
                default:
                  snapshot: 10m
                  clone: 1h
                  image: 6h
                  noProgress: 15m
                  attach: 5m
                properties:
                  snapshot:
                    description: Timeout for Cinder to take the snapshot.
                    type: string
                    default: 10m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  clone:
                    description: Timeout for Cinder to create the temporary volume of a backup.
                    type: string
                    default: 1h
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  image:
                    description: Timeout for Cinder to copy the volume into the temporary Glance image
                      or, in a restore, out of it. It also applies to each copy of a root disk.
                    type: string
                    default: 6h
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  noProgress:
                    description: A transfer that makes no progress for this long is started again.
                    type: string
                    default: 15m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  attach:
                    description: Timeout for a Job with an attached device to start. After it, the transport
                      Auto falls back to Glance.
                    type: string
                    default: 5m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
              retryLimit:
                description: Number of retries of a failed step before the phase becomes Failed. Outages
                  do not count.
                type: integer
                format: int64
                default: 3
                maximum: 100
                minimum: 0
              incremental:
                description: Auto creates an incremental backup, which stores only the changes since this
                  site's newest usable backup of the volume, if there is one. Full stores all data again.
                type: string
                default: Auto
                enum:
                - Auto
                - Full
              transport:
                description: How the volume is read. Auto uses the first of Ceph, Device and Glance that
                  is possible. Raw and Vdi use Glance with that image format, and Qcow2 means Glance.
                  See docs/transport.md.
                type: string
                default: Auto
                enum:
                - Auto
                - Ceph
                - Device
                - Glance
                - Raw
                - Vdi
                - Qcow2
              encryptedVolumes:
                description: How to back up a volume that Cinder encrypts. Reencrypt reads the plaintext
                  from a device and encrypts it with the bank's encryption key. EscrowKey copies the ciphertext
                  through Glance, and stores the volume's key from the key manager (Barbican) with it,
                  encrypted with the bank's key. Both require an encrypted bank, and anyone who has the
                  bank's key can restore the volume at any site. With Refuse, the backup fails before
                  anything is created.
                type: string
                default: Reencrypt
                enum:
                - Reencrypt
                - Refuse
                - EscrowKey
              rootDiskVolumeType:
                description: Name or ID of an unencrypted volume type for the root disk of a server. By
                  default, Cinder chooses the type. Backups of volumes ignore this field. See docs/servers.md.
                type: string
                maxLength: 255
                minLength: 1
              tags:
                description: 'Labels that are stored with the backup, for example app: db. A restore can
                  select by them.'
                type: object
                additionalProperties:
                  type: string
                  maxLength: 255
                maxProperties: 32
                x-kubernetes-validations:
                - message: a tag's name must have 1 to 63 characters
                  rule: self.all(key, key.size() >= 1 && key.size() <= 63)
              set:
                description: VolumeBackups with the same set, cloudCredentialsRef and hooks take their
                  snapshots together, before they wait in the queue.
                type: object
                required:
                - name
                - size
                properties:
                  name:
                    description: Name of the set. Use a new name each time.
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                    - message: must be a name of lower-case letters, digits and -, such as shop-1
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                  size:
                    description: Number of VolumeBackups in the set. The members wait up to two minutes
                      for a missing member to be created.
                    type: integer
                    format: int64
                    maximum: 64
                    minimum: 1
                  partial:
                    description: True if related volumes are missing from the set. The conditions Together
                      and Consistent are then False.
                    type: boolean
              hooks:
                description: Commands that run in Pods of this namespace, before and after the snapshots
                  of a set. See docs/hooks.md.
                type: array
                items:
                  description: Commands that run in Pods before and after the snapshots.
                  type: object
                  required:
                  - name
                  - podSelector
                  properties:
                    name:
                      description: Name of the hook, which is shown in messages.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - message: must be a name of lower-case letters, digits and -, such as shop-1
                        rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                    podSelector:
                      description: Selects the Pods in which the hook runs. It must match 1 to 16 running
                        Pods. The hook runs in all of them in parallel.
                      type: object
                      required:
                      - matchLabels
                      properties:
                        matchLabels:
                          description: A Pod must have all of these labels.
                          type: object
                          additionalProperties:
                            type: string
                            maxLength: 63
                          maxProperties: 32
                          x-kubernetes-validations:
                          - message: set at least one label; an empty map would match all Pods
                            rule: self.size() > 0
                    container:
                      description: Container in which the hook runs. It must be listed in the Pod's annotation
                        cinderbank.io/hook-containers, and defaults to the first container listed there.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - message: must be a name of lower-case letters, digits and -, such as shop-1
                        rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                    before:
                      description: Command that runs with `sh -ec` before the snapshots. Read passwords
                        from the container's environment or files.
                      type: string
                      maxLength: 2048
                      minLength: 1
                    readyLine:
                      description: If set, the snapshots begin when `before` prints this line. Use it
                        for a database lock that is released when its session ends. The command must keep
                        running until its standard input is closed after the snapshots, and then exit
                        with code 0.
                      type: string
                      maxLength: 255
                      x-kubernetes-validations:
                      - message: must be one line of ASCII
                        rule: self.matches(r'^[ -~]+$')
                    after:
                      description: Command that runs with `sh -ec` after the snapshots, even if `before`
                        failed. It is tried up to three times.
                      type: string
                      maxLength: 2048
                      minLength: 1
                    timeout:
                      description: Timeout for each command.
                      type: string
                      default: 30s
                      maxLength: 24
                      x-kubernetes-validations:
                      - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as
                          15m, 1h30m or 7d
                        rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                          && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                          + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                          ''))].all(s, s >= 1 && s <= 2592000)
                    maxFreeze:
                      description: Maximum time that the application stays frozen after `before`. The
                        container then thaws it automatically. This counts as a hook error.
                      type: string
                      default: 2m
                      maxLength: 24
                      x-kubernetes-validations:
                      - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as
                          15m, 1h30m or 7d
                        rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                          && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                          + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                          ''))].all(s, s >= 1 && s <= 2592000)
                    onError:
                      description: What happens if the hook fails. With Fail, the backups of the set fail.
                        With Continue, they are created, and their condition Consistent is False.
                      type: string
                      default: Fail
                      enum:
                      - Fail
                      - Continue
                  x-kubernetes-validations:
                  - message: set before, after or both
                    rule: has(self.before) || has(self.after)
                  - message: readyLine needs before, which prints it
                    rule: has(self.before) || !has(self.readyLine)
                maxItems: 8
                x-kubernetes-validations:
                - message: each hook needs a unique name
                  rule: self.all(a, self.exists_one(b, a.name == b.name))
              copies:
                description: 'Not supported: use spec.copyTo of the BackupBank. The field makes no copies,
                  and stops the retention of a policy. See docs/copies.md.'
                type: array
                items:
                  description: Another bank that gets a copy of the backup.
                  type: object
                  required:
                  - bankRef
                  properties:
                    bankRef:
                      description: The BackupBank that gets the copy. It must have the same site as the
                        bank of the backup.
                      type: object
                      required:
                      - name
                      properties:
                        name:
                          description: Name of an object in this namespace.
                          type: string
                          maxLength: 253
                          x-kubernetes-validations:
                          - message: must be the name of a Kubernetes object in this namespace, such as
                              openstack
                            rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                    plainCopy:
                      description: Whether an encrypted backup may be copied into a bank without encryption.
                      type: string
                      default: Refused
                      enum:
                      - Refused
                      - Allowed
                maxItems: 8
            x-kubernetes-validations:
            - fieldPath: .source
              message: source cannot be changed; create a new VolumeBackup instead
              rule: self.source == oldSelf.source
            - fieldPath: .cloudCredentialsRef
              message: cloudCredentialsRef cannot be changed; create a new VolumeBackup instead
              rule: '!has(oldSelf.cloudCredentialsRef) || has(self.cloudCredentialsRef) && self.cloudCredentialsRef
                == oldSelf.cloudCredentialsRef'
            - fieldPath: .bankRef
              message: bankRef cannot be changed; create a new VolumeBackup instead
              rule: '!has(oldSelf.bankRef) || has(self.bankRef) && self.bankRef == oldSelf.bankRef'
            - fieldPath: .backupName
              message: backupName cannot be changed; create a new VolumeBackup instead
              rule: has(self.backupName) == has(oldSelf.backupName) && (!has(self.backupName) || self.backupName
                == oldSelf.backupName)
            - fieldPath: .backupID
              message: backupID cannot be changed; create a new VolumeBackup instead
              rule: has(self.backupID) == has(oldSelf.backupID) && (!has(self.backupID) || self.backupID
                == oldSelf.backupID)
            - fieldPath: .description
              message: description cannot be changed; create a new VolumeBackup instead
              rule: has(self.description) == has(oldSelf.description) && (!has(self.description) || self.description
                == oldSelf.description)
            - fieldPath: .timeouts
              message: timeouts cannot be changed; create a new VolumeBackup instead
              rule: has(self.timeouts) == has(oldSelf.timeouts) && (!has(self.timeouts) || self.timeouts
                == oldSelf.timeouts)
            - fieldPath: .retryLimit
              message: retryLimit cannot be changed; create a new VolumeBackup instead
              rule: has(self.retryLimit) == has(oldSelf.retryLimit) && (!has(self.retryLimit) || self.retryLimit
                == oldSelf.retryLimit)
            - fieldPath: .tags
              message: tags cannot be changed; create a new VolumeBackup instead
              rule: has(self.tags) == has(oldSelf.tags) && (!has(self.tags) || self.tags == oldSelf.tags)
            - fieldPath: .server
              message: server cannot be changed; create a new VolumeBackup instead
              rule: has(self.server) == has(oldSelf.server) && (!has(self.server) || self.server == oldSelf.server)
            - fieldPath: .incremental
              message: incremental cannot be changed; create a new VolumeBackup instead
              rule: has(self.incremental) == has(oldSelf.incremental) && (!has(self.incremental) || self.incremental
                == oldSelf.incremental)
            - fieldPath: .transport
              message: transport cannot be changed; create a new VolumeBackup instead
              rule: has(self.transport) == has(oldSelf.transport) && (!has(self.transport) || self.transport
                == oldSelf.transport)
            - fieldPath: .rootDiskVolumeType
              message: rootDiskVolumeType cannot be changed; create a new VolumeBackup instead
              rule: has(self.rootDiskVolumeType) == has(oldSelf.rootDiskVolumeType) && (!has(self.rootDiskVolumeType)
                || self.rootDiskVolumeType == oldSelf.rootDiskVolumeType)
            - fieldPath: .set
              message: set cannot be changed; create a new VolumeBackup instead
              rule: has(self.set) == has(oldSelf.set) && (!has(self.set) || self.set == oldSelf.set)
            - fieldPath: .hooks
              message: hooks cannot be changed; create a new VolumeBackup instead
              rule: has(self.hooks) == has(oldSelf.hooks) && (!has(self.hooks) || self.hooks == oldSelf.hooks)
            - fieldPath: .encryptedVolumes
              message: encryptedVolumes cannot be changed; create a new VolumeBackup instead
              rule: self.encryptedVolumes == oldSelf.encryptedVolumes || oldSelf.encryptedVolumes == 'Refuse'
                && self.encryptedVolumes == 'Reencrypt'
            - fieldPath: .copies
              message: a copy must go to another bank than bankRef
              rule: '!has(self.copies) || !has(self.bankRef) || self.copies.all(one, one.bankRef.name
                != self.bankRef.name)'
            - fieldPath: .copies
              message: each bank can have one copy
              rule: '!has(self.copies) || self.copies.all(one, self.copies.exists_one(other, other.bankRef.name
                == one.bankRef.name))'
            - message: source.snapshotID takes no snapshot; remove set and hooks
              rule: '!has(self.source.snapshotID) || !(has(self.set) || has(self.hooks))'
            - message: a root disk is not copied during a freeze; remove hooks
              rule: '!has(self.source.rootDiskOf) || !has(self.hooks) || self.hooks.size() == 0'
            - fieldPath: .cancel
              message: cancel cannot be set back to false; create a new VolumeBackup instead
              rule: '!(has(oldSelf.cancel) && oldSelf.cancel) || (has(self.cancel) && self.cancel)'
          status:
            description: The state of the backup. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              phase:
                description: Current phase. A backup goes through Pending, Snapshotting, Cloning, Imaging,
                  Transferring, Committing and CleaningUp. A restore goes through Pending, Transferring,
                  CreatingVolume and CleaningUp, and a drill also through Imaging and Comparing. The Ceph
                  and Device transports skip Imaging, and have CreatingVolume before Transferring. Ceph
                  also skips Cloning. Queued means waiting for a free transfer slot. The final phase is
                  Completed, Failed or Canceled, and can only change to Deleting.
                type: string
                enum:
                - Pending
                - Snapshotting
                - Cloning
                - Imaging
                - Queued
                - Transferring
                - Committing
                - CreatingVolume
                - Comparing
                - CleaningUp
                - Deleting
                - Completed
                - Failed
                - Canceled
              conditions:
                description: Ready is True when the phase is Completed. Reconciling is True while the
                  operator is working on the object. Stalled is True if manual action is needed. Other
                  conditions include Accepted, Banked and CleanedUp.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              progress:
                description: Progress of the transfer. All byte counts except bytesStored refer to uncompressed
                  volume data.
                type: object
                required:
                - summary
                - percent
                - bytesTotal
                - bytesProcessed
                - bytesStored
                - bytesReused
                - bytesZero
                - rateBytesPerSecond
                properties:
                  summary:
                    description: The most important figures in one line, for example `41 %  212 MiB/s  ETA
                      3m`.
                    type: string
                    maxLength: 1024
                  percent:
                    description: Percentage of the volume that has been processed. It is 100 only when
                      the whole volume is done.
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 0
                  bytesTotal:
                    description: Size of the volume in bytes.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesProcessed:
                    description: Bytes of the volume that have been processed.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesRead:
                    description: Bytes that a backup has read from Ceph, which excludes holes and unchanged
                      data. Unset with other transports.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesStored:
                    description: Bytes written into the bank, after compression. 0 for a restore.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesReused:
                    description: Bytes that were deduplicated, because an earlier backup had already stored
                      them. For a delta restore or the update of a standby, the bytes that the volume
                      already had.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesZero:
                    description: Bytes in chunks that contain only zeros, which are skipped. Zeros in
                      other chunks are not counted here; compression removes them.
                    type: integer
                    format: int64
                    minimum: 0
                  rateBytesPerSecond:
                    description: Current speed in bytes of the volume per second. 0 if no transfer runs.
                    type: integer
                    format: int64
                    minimum: 0
                  etaSeconds:
                    description: Estimated seconds until the transfer is done. Set only while the speed
                      has been steady for a while.
                    type: integer
                    format: int64
                    minimum: 0
              backupID:
                description: ID of the backup in the bank. IDs sort by time. For a VolumeBackup it is
                  chosen before anything is created; with the name of the site it identifies the backup
                  at every other site. For a VolumeRestore it is the backup that is restored.
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                    of a VolumeBackup'
                  rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
              site:
                description: Site that wrote the backup (spec.site of its BackupBank).
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - message: must be a short name of lower-case letters, digits and -, such as paris-1
                  rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
              project:
                description: For internal use. ID, region and Keystone of the OpenStack project that contains
                  the temporary resources.
                type: string
                maxLength: 1024
              cloud:
                description: For internal use. Human-readable description of the cloud, project and region.
                  The wording may change in any release.
                type: string
                maxLength: 1024
              nodesProject:
                description: For internal use. The project of the cluster's nodes, if a volume is moved
                  there to be attached.
                type: string
                maxLength: 1024
              source:
                description: Properties of the backed-up volume at the time of the backup.
                type: object
                required:
                - volumeID
                - sizeGiB
                properties:
                  volumeID:
                    description: ID of the volume in Cinder.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  name:
                    description: Name of the volume.
                    type: string
                    maxLength: 1024
                  sizeGiB:
                    description: Provisioned size in GiB.
                    type: integer
                    format: int64
                    minimum: 0
                  description:
                    description: For internal use. Description of the volume.
                    type: string
                    maxLength: 32768
                  volumeType:
                    description: For internal use. Volume type, for example ssd.
                    type: string
                    maxLength: 1024
                  availabilityZone:
                    description: For internal use. Availability zone, for example nova.
                    type: string
                    maxLength: 1024
                  bootable:
                    description: For internal use. True if a server can boot from the volume.
                    type: boolean
                  encrypted:
                    description: For internal use. True if Cinder encrypts the volume.
                    type: boolean
                  encryption:
                    description: For internal use. How the volume is encrypted. For a restore it is set
                      only if the key is stored in the bank with the backup.
                    type: object
                    required:
                    - provider
                    properties:
                      provider:
                        description: Encryption provider, for example luks.
                        type: string
                        maxLength: 1024
                      cipher:
                        description: Cipher, for example aes-xts-plain64.
                        type: string
                        maxLength: 1024
                      keySizeBits:
                        description: Key size in bits, for example 256.
                        type: integer
                        format: int64
                        maximum: 1048576
                        minimum: 0
                      controlLocation:
                        description: Where the volume is decrypted. The value front-end means on the compute
                          host.
                        type: string
                        maxLength: 1024
                      keyID:
                        description: ID of the key in the key manager of the volume's own site.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9-]*$
                  status:
                    description: For internal use. Cinder's status of the volume at that time, for example
                      in-use.
                    type: string
                    maxLength: 1024
                  snapshotID:
                    description: For internal use. ID of the snapshot that the volume was created from,
                      if any.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  createdTime:
                    description: For internal use. When the volume was created.
                    type: string
                    format: date-time
                  metadata:
                    description: For internal use. Metadata of the volume. It is stored in the backup.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  imageMetadata:
                    description: For internal use. Properties of the image that the volume was created
                      from. They are needed to boot from it.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  serverIDs:
                    description: For internal use. IDs of the servers that the volume was attached to.
                    type: array
                    items:
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    maxItems: 4096
              persistentVolumeClaim:
                description: The PersistentVolumeClaim (PVC) and its PersistentVolume. In a backup, this
                  is the PVC of the source volume. In a restore, it is the PVC that gets the new volume.
                type: object
                required:
                - name
                - persistentVolume
                properties:
                  name:
                    description: Name of the PersistentVolumeClaim in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  persistentVolume:
                    description: Name of the PersistentVolume.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  storageClassName:
                    description: For internal use. StorageClass of the PVC. Empty if it has none.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a StorageClass, or empty for none
                      rule: self.matches(r'^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$')
                  accessModes:
                    description: For internal use. Access modes of the PVC.
                    type: array
                    items:
                      type: string
                      enum:
                      - ReadWriteOnce
                      - ReadOnlyMany
                      - ReadWriteMany
                      - ReadWriteOncePod
                    maxItems: 4
                  volumeMode:
                    description: 'For internal use. Volume mode of the PVC: Filesystem or Block.'
                    type: string
                    default: Filesystem
                    enum:
                    - Filesystem
                    - Block
                  fsType:
                    description: For internal use. File system type of the PersistentVolume, if any. It
                      is `unknown` if the operator may not read the PersistentVolume.
                    type: string
                    maxLength: 32
                  metadata:
                    description: The labels and annotations that a backup stores, or that a restore gives
                      to a PVC that it creates.
                    type: object
                    properties:
                      labels:
                        description: For internal use. Labels of the PVC, except for cluster-specific
                          ones.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 65536
                        maxProperties: 1024
                      annotations:
                        description: For internal use. Annotations of the PVC, except for cluster-specific
                          ones.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 65536
                        maxProperties: 1024
                      leftOut:
                        description: Keys that are not kept because they are too large or invalid.
                        type: array
                        items:
                          type: string
                          maxLength: 317
                        maxItems: 16
                  creator:
                    description: What created the backed-up PVC. Set only in a restore. See docs/databases.md.
                    type: object
                    properties:
                      kind:
                        description: Kind of creator. Manifest means a StatefulSet or a deployment tool,
                          and Pod an ephemeral volume.
                        type: string
                        default: Unknown
                        enum:
                        - Manifest
                        - Pod
                        - Controller
                        - Unknown
                      evidence:
                        description: The owner reference, field manager or label that identifies the creator.
                        type: string
                        maxLength: 512
                      guessed:
                        description: True if the evidence is weak.
                        type: boolean
                  request:
                    description: For internal use. Storage that the backed-up PVC requests, for example
                      1500Mi. A restore gives it to a PVC that it creates.
                    type: string
                    maxLength: 32
                  reclaimPolicy:
                    description: For internal use. Reclaim policy of the backed-up PersistentVolume. In
                      a restore, it is set if the backup decides the policy.
                    type: string
                    enum:
                    - Delete
                    - Retain
                    - Inherit
              snapshotTime:
                description: Time of the snapshot. The backup does not contain anything written later.
                type: string
                format: date-time
              sizeBytes:
                description: Size of the volume in bytes.
                type: integer
                format: int64
                minimum: 0
              contentHash:
                description: 'Identifies the content: SHA-256 over the hashes of its chunks.'
                type: string
                maxLength: 128
                pattern: ^[0-9a-f]*$
              contentFormat:
                description: The disk image format that the volume's own bytes look like, such as qcow2,
                  vmdk or luks. Unset for an ordinary disk. A cloud may mistake such a volume for an image.
                type: string
                maxLength: 64
              transport:
                description: The transport in use. For Glance, it is the image format.
                type: string
                enum:
                - Ceph
                - Device
                - Raw
                - Qcow2
                - Vdi
              noCeph:
                description: Why the Ceph transport is not used, although it is configured and spec.transport
                  allows it.
                type: object
                required:
                - reason
                - message
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example CephUnavailable.
                    type: string
                    maxLength: 1024
                  message:
                    description: What went wrong, and what to do about it.
                    type: string
                    maxLength: 32768
              noDevice:
                description: Why the Device transport is not used, although spec.transport allows it.
                type: object
                required:
                - reason
                - message
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example DriverMissing.
                    type: string
                    maxLength: 1024
                  message:
                    description: What is missing, and what to do about it.
                    type: string
                    maxLength: 32768
              transportReason:
                description: Why this transport was chosen, as a stable, machine-readable reason, for
                  example MostlyEmpty.
                type: string
                maxLength: 64
              startTime:
                description: When the backup or restore started.
                type: string
                format: date-time
              completionTime:
                description: When the phase became Completed, Failed or Canceled.
                type: string
                format: date-time
              outcome:
                description: For internal use. Result of the backup or restore. It is decided once, before
                  the cleanup of temporary resources has finished.
                type: object
                required:
                - phase
                - reason
                - message
                - time
                properties:
                  phase:
                    description: 'The final phase: Completed, Failed or Canceled.'
                    type: string
                    enum:
                    - Completed
                    - Failed
                    - Canceled
                  reason:
                    description: Stable, machine-readable reason in CamelCase.
                    type: string
                    maxLength: 1024
                  message:
                    description: Human-readable explanation.
                    type: string
                    maxLength: 32768
                  time:
                    description: When the outcome was decided.
                    type: string
                    format: date-time
                  final:
                    description: True once no temporary resource is left in the cloud.
                    type: boolean
              lastError:
                description: The last error. It stays after a retry has succeeded.
                type: object
                required:
                - reason
                - message
                - time
                - retryable
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example QuotaExceeded.
                    type: string
                    maxLength: 1024
                  message:
                    description: What failed, and what to do about it.
                    type: string
                    maxLength: 32768
                  requestID:
                    description: OpenStack request ID (req-...), for finding the request in the logs of
                      the cloud.
                    type: string
                    maxLength: 1024
                  time:
                    description: When the error occurred.
                    type: string
                    format: date-time
                  retryable:
                    description: True if the operator retries automatically.
                    type: boolean
              failures:
                description: For internal use. Number of consecutive failures. The operator backs off
                  longer after each one. spec.retryLimit applies to the tries in status.intents, not to
                  this number.
                type: integer
                format: int64
                minimum: 0
              nextTryTime:
                description: When the operator retries after a failure.
                type: string
                format: date-time
              delay:
                description: What has delayed the backup or restore since it last made progress, and for
                  how long.
                type: object
                required:
                - state
                - time
                properties:
                  state:
                    description: Kind of delay. Unobserved means that the cloud, bank or cluster cannot
                      be read. Failing means that a step or transfer is failing. Waiting means that a
                      Pod, PVC or other resource is not ready. Queued means that other operations are
                      ahead in the queue. Working means that the cause is resolved, but there is no new
                      progress yet.
                    type: string
                    enum:
                    - Unobserved
                    - Failing
                    - Waiting
                    - Queued
                    - Working
                  reason:
                    description: The latest cause as a stable, machine-readable reason, for example PodNotStarted.
                    type: string
                    maxLength: 1024
                  message:
                    description: Human-readable explanation of the latest cause.
                    type: string
                    maxLength: 32768
                  time:
                    description: For internal use. The time up to which the durations of this delay are
                      counted.
                    type: string
                    format: date-time
                  needsPerson:
                    description: True if manual action is needed to resolve the cause.
                    type: boolean
                  heldSeconds:
                    description: Total delay in seconds, from all causes.
                    type: integer
                    format: int64
                    minimum: 0
                  pausedSeconds:
                    description: For internal use. Seconds spent in the state Working, or in the state
                      Queued at the same queue position.
                    type: integer
                    format: int64
                    minimum: 0
                  workedSeconds:
                    description: For internal use. Seconds of work before the delay. The more work would
                      be lost, the longer the operator waits before it gives up.
                    type: integer
                    format: int64
                    minimum: 0
              furthestBytes:
                description: For internal use. Highest number of bytes that any attempt of the current
                  transfer has processed. A new attempt counts as progress only after it exceeds this
                  number.
                type: integer
                format: int64
                minimum: 0
              transferAttempt:
                description: For internal use. How many transfers were started.
                type: integer
                format: int64
                minimum: 0
              temporaries:
                description: Temporary resources that currently exist because of this object. Empty after
                  the cleanup.
                type: array
                items:
                  description: A temporary resource that currently exists because of this object.
                  type: object
                  required:
                  - kind
                  - id
                  properties:
                    kind:
                      description: 'Kind of resource: snapshot, volume, image, persistentvolume or persistentvolumeclaim.'
                      type: string
                      maxLength: 1024
                    id:
                      description: ID of the resource in Cinder or Glance, or its UID in Kubernetes.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the resource.
                      type: string
                      maxLength: 1024
                maxItems: 64
              intents:
                description: For internal use. Actions that the operator has started.
                type: array
                items:
                  description: An action that the operator started. If the response is lost, the operator
                    uses this record to find the result.
                  type: object
                  required:
                  - step
                  - time
                  properties:
                    step:
                      description: The action, for example snapshot or transfer.
                      type: string
                      maxLength: 1024
                    time:
                      description: Time just before the request was sent.
                      type: string
                      format: date-time
                    tries:
                      description: Number of attempts. An action is repeated if its result failed or disappeared.
                        Attempts before a change of transport do not count.
                      type: integer
                      format: int64
                      default: 1
                      minimum: 0
                    resourceID:
                      description: ID of the result, if it is known.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9._-]*$
                    seen:
                      description: True once the result was confirmed, so that it cannot appear late.
                      type: boolean
                maxItems: 32
              manifestDigest:
                description: Digest of the backup's manifest in the bank, `sha256:<hex>`. It is set once
                  the backup is committed.
                type: string
                maxLength: 128
                pattern: ^[a-z0-9]+:[0-9a-f]+$
              baseBackupID:
                description: ID of the earlier backup, of this volume or a related one, that this incremental
                  backup was deduplicated against; see progress.bytesReused. A restore does not need that
                  backup.
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                    of a VolumeBackup'
                  rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
              lockedUntil:
                description: When the S3 Object Lock of the backup expires or has expired, according to
                  its commit record. Unset if it has no lock.
                type: string
                format: date-time
              loss:
                description: Set while the backup is missing from the bank, or known to be damaged. Ready
                  and Banked are False then; the phase stays Completed.
                type: object
                required:
                - reason
                - message
                properties:
                  reason:
                    description: 'Kind of loss: BackupGone, BankGone or BackupDamaged.'
                    type: string
                    maxLength: 1024
                  message:
                    description: What was found, and what to do about it.
                    type: string
                    maxLength: 1024
              set:
                description: Progress of the snapshots and hooks of the set. The conditions Together and
                  Consistent show the result.
                type: object
                required:
                - stage
                - deadline
                properties:
                  stage:
                    description: Stage of this member of the set. The leader goes through Freezing, Snapshotting
                      and Thawing, while the other members are Following. The final stage is Done.
                    type: string
                    enum:
                    - WaitingForQuota
                    - Freezing
                    - Snapshotting
                    - Thawing
                    - WaitingForRun
                    - Following
                    - Done
                  deadline:
                    description: For internal use. When the leader stops waiting in this stage.
                    type: string
                    format: date-time
                  leader:
                    description: For internal use. Backup ID of the leader, which is the member that runs
                      the hooks and coordinates the set.
                    type: string
                    maxLength: 26
                    pattern: ^[0-9A-Z]*$
                  members:
                    description: For internal use. Backup IDs of the members. Set only on the leader.
                    type: array
                    items:
                      type: string
                      maxLength: 26
                    maxItems: 64
                  taken:
                    description: For internal use. The members whose snapshots were available before the
                      thaw was requested. Only the leader lists others.
                    type: array
                    items:
                      type: string
                      maxLength: 26
                    maxItems: 64
                  targets:
                    description: The containers that may be frozen. Set only on the leader.
                    type: array
                    items:
                      description: A container in which a hook runs.
                      type: object
                      required:
                      - hook
                      - pod
                      - container
                      properties:
                        hook:
                          description: Name of the hook.
                          type: string
                          maxLength: 1024
                        pod:
                          description: Name of the Pod.
                          type: string
                          maxLength: 1024
                        container:
                          description: Name of the container.
                          type: string
                          maxLength: 1024
                    maxItems: 128
                  hooksDone:
                    description: For internal use. Number of hooks whose `before` command has finished.
                      Set only on the leader.
                    type: integer
                    format: int64
                    minimum: 0
                  together:
                    description: For internal use. True if all members took their snapshots together.
                    type: boolean
                  problem:
                    description: Why the snapshot was not taken as requested.
                    type: object
                    required:
                    - reason
                    - message
                    properties:
                      reason:
                        description: Stable, machine-readable reason, for example HookFailed.
                        type: string
                        maxLength: 1024
                      message:
                        description: What happened, and what to do about it.
                        type: string
                        maxLength: 1024
                      fatal:
                        description: For internal use. True if the backup fails because of it.
                        type: boolean
                  waitingFor:
                    description: The hook and Pod that the leader is waiting for, and why. Set only on
                      the leader.
                    type: string
                    maxLength: 1024
                  silentSinceTime:
                    description: For internal use. The time since which a Pod has been unable to run its
                      hook. Set only on the leader.
                    type: string
                    format: date-time
              sourceTags:
                description: For internal use. Tags that the operator adds to the backup. They record
                  the server of the volume, its PVC in another namespace, or that the PVC named in the
                  volume's metadata does not use the volume any more.
                type: object
                additionalProperties:
                  type: string
                  maxLength: 255
                maxProperties: 16
              serverDescription:
                description: For internal use. Description of the server in the format of spec.server,
                  as JSON text. Set if the volume is the only volume of a server.
                type: string
                maxLength: 262144
              missedChange:
                description: Set if the Ceph transport found changed data that Ceph had reported as unchanged.
                  The text names the earlier backups that may contain outdated data.
                type: string
                maxLength: 1024
              sourceParent:
                description: For internal use. The snapshot or volume that the source was created from.
                  If it is deleted while the backup uses a temporary volume, the backup fails.
                type: string
                maxLength: 1024
              sourceParentUpdatedAt:
                description: For internal use. Cinder's updated_at of sourceParent, which shows a deletion
                  that Cinder has refused.
                type: string
                maxLength: 1024
              adopted:
                description: True if this object adopted an existing backup in the bank instead of taking
                  a snapshot.
                type: boolean
              ignoresDelete:
                description: True if deletionPolicy was already Delete when the object adopted its backup.
                  Deleting the object then keeps the backup. To enable deletion, set deletionPolicy to
                  Retain and then back to Delete.
                type: boolean
              copies:
                description: For internal use. The copies that version 0.6.0 or earlier has made for spec.copies.
                type: array
                items:
                  description: One copy of the backup in another bank.
                  type: object
                  required:
                  - bank
                  - backupID
                  - phase
                  - reason
                  - message
                  properties:
                    bank:
                      description: Name of the BackupBank with the copy.
                      type: string
                      maxLength: 253
                      x-kubernetes-validations:
                      - message: must be the name of a Kubernetes object in this namespace, such as openstack
                        rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                    backupID:
                      description: ID of the copy in that bank. It is the ID of the backup, unless that
                        bank has lost an earlier copy.
                      type: string
                      maxLength: 26
                      x-kubernetes-validations:
                      - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                          of a VolumeBackup'
                        rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                    phase:
                      description: Completed if the copy was made. The operator removes the entries with
                        another phase.
                      type: string
                      enum:
                      - Pending
                      - Copying
                      - Retrying
                      - Stalled
                      - Completed
                      - Deleting
                      - Deleted
                      - Left
                    reason:
                      description: Stable, machine-readable reason in CamelCase.
                      type: string
                      maxLength: 128
                    message:
                      description: Human-readable explanation.
                      type: string
                      maxLength: 1024
                    lastTransitionTime:
                      description: When the phase last changed.
                      type: string
                      format: date-time
                    attempts:
                      description: How many jobs were started for the copy.
                      type: integer
                      format: int64
                      minimum: 0
                    failures:
                      description: Number of consecutive failures.
                      type: integer
                      format: int64
                      minimum: 0
                    nextTryTime:
                      description: When the operator retries after a failure.
                      type: string
                      format: date-time
                    completionTime:
                      description: When the copy was completed.
                      type: string
                      format: date-time
                    lockedUntil:
                      description: When the S3 Object Lock of the copy expires, according to its commit
                        record. Unset if the copy is not locked.
                      type: string
                      format: date-time
                    progress:
                      description: Progress of the copy.
                      type: object
                      required:
                      - summary
                      - percent
                      - bytesTotal
                      - bytesProcessed
                      - bytesStored
                      - bytesReused
                      - bytesZero
                      - rateBytesPerSecond
                      properties:
                        summary:
                          description: The most important figures in one line, for example `41 %  212
                            MiB/s  ETA 3m`.
                          type: string
                          maxLength: 1024
                        percent:
                          description: Percentage of the volume that has been processed. It is 100 only
                            when the whole volume is done.
                          type: integer
                          format: int64
                          maximum: 100
                          minimum: 0
                        bytesTotal:
                          description: Size of the volume in bytes.
                          type: integer
                          format: int64
                          minimum: 0
                        bytesProcessed:
                          description: Bytes of the volume that have been processed.
                          type: integer
                          format: int64
                          minimum: 0
                        bytesRead:
                          description: Bytes that a backup has read from Ceph, which excludes holes and
                            unchanged data. Unset with other transports.
                          type: integer
                          format: int64
                          minimum: 0
                        bytesStored:
                          description: Bytes written into the bank, after compression. 0 for a restore.
                          type: integer
                          format: int64
                          minimum: 0
                        bytesReused:
                          description: Bytes that were deduplicated, because an earlier backup had already
                            stored them. For a delta restore or the update of a standby, the bytes that
                            the volume already had.
                          type: integer
                          format: int64
                          minimum: 0
                        bytesZero:
                          description: Bytes in chunks that contain only zeros, which are skipped. Zeros
                            in other chunks are not counted here; compression removes them.
                          type: integer
                          format: int64
                          minimum: 0
                        rateBytesPerSecond:
                          description: Current speed in bytes of the volume per second. 0 if no transfer
                            runs.
                          type: integer
                          format: int64
                          minimum: 0
                        etaSeconds:
                          description: Estimated seconds until the transfer is done. Set only while the
                            speed has been steady for a while.
                          type: integer
                          format: int64
                          minimum: 0
                maxItems: 8
                x-kubernetes-list-map-keys:
                - bank
                x-kubernetes-list-type: map
            x-kubernetes-validations:
            - message: the phases Completed, Failed and Canceled are final
              rule: '!has(oldSelf.phase) || !(oldSelf.phase in [''Canceled'', ''Completed'', ''Failed''])
                || (has(self.phase) && self.phase in [oldSelf.phase, ''Deleting''])'
            - message: 'backupID cannot be changed: resources in the cloud and in the bank are found by
                it'
              rule: '!has(oldSelf.backupID) || (has(self.backupID) && self.backupID == oldSelf.backupID)'
            default:
              phase: Pending
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: volumerestores.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: 048972ced8c1fea3
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: VolumeRestore
    listKind: VolumeRestoreList
    plural: volumerestores
    singular: volumerestore
    shortNames:
    - vrs
    categories:
    - cinderbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Phase
      type: string
      description: Phase of the restore
      jsonPath: .status.phase
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Progress
      type: string
      description: Percent, speed and remaining time
      jsonPath: .status.progress.summary
    - name: Restored-Volume
      type: string
      description: The new volume in Cinder
      jsonPath: .status.volumeID
    - name: Target
      type: string
      description: Requested name of the new volume
      jsonPath: .spec.target.name
    - name: Verified
      type: string
      description: 'Result of a drill: True if the data matches the backup'
      jsonPath: .status.conditions[?(@.type=="Verified")].status
    - name: Claim
      type: string
      description: The PVC that gets the new volume
      jsonPath: .status.persistentVolumeClaim.name
      priority: 1
    - name: Standby-Of
      type: string
      description: The PVC or volume whose standby is updated or taken
      jsonPath: .status.standby.source
    - name: Snapshot-Time
      type: date
      description: Time of the snapshot
      jsonPath: .status.snapshotTime
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: PVC
      type: string
      description: The PVC that is restored
      jsonPath: .spec.target.persistentVolumeClaim.name
    - name: Transport
      type: string
      description: Ceph, Device, Raw or Qcow2
      jsonPath: .status.transport
      priority: 1
    - name: Backup-ID
      type: string
      description: The backup in the bank
      jsonPath: .status.backupID
      priority: 1
    - name: Site
      type: string
      description: Site that wrote the backup
      jsonPath: .status.site
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: VolumeRestore creates one new OpenStack Cinder volume from one backup. It runs once.
          Deleting the object keeps the new volume, unless spec.onDelete is Delete.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'VolumeRestore: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: What to restore, and its new properties. Only onDelete, extendToGiB and cancel
              can be changed later.
            type: object
            required:
            - source
            properties:
              source:
                description: The backup to restore.
                type: object
                properties:
                  backupRef:
                    description: A VolumeBackup in this namespace. The backup is read from the bank in
                      its bankRef.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  bank:
                    description: A backup in a bank, by its ID or by criteria. It needs no VolumeBackup.
                    type: object
                    properties:
                      bankRef:
                        description: The BackupBank to read from. It may be ReadOnly. Required, unless
                          a ClusterBackupBank provides the only bank of the namespace.
                        type: object
                        required:
                        - name
                        properties:
                          name:
                            description: Name of an object in this namespace.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of a Kubernetes object in this namespace, such
                                as openstack
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      backupID:
                        description: ID of the backup.
                        type: string
                        maxLength: 26
                        x-kubernetes-validations:
                        - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                            of a VolumeBackup'
                          rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                      site:
                        description: Site that wrote the backup. Needed only if several sites have a backup
                          with this ID.
                        type: string
                        maxLength: 63
                        x-kubernetes-validations:
                        - message: must be a short name of lower-case letters, digits and -, such as paris-1
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                      selector:
                        description: Selects the newest backup that matches all of these criteria, as
                          an alternative to backupID. status.resolved shows the result.
                        type: object
                        properties:
                          volumeID:
                            description: ID of the volume at the site that wrote the backup.
                            type: string
                            maxLength: 36
                            x-kubernetes-validations:
                            - message: must be a volume's UUID as shown by `openstack volume list`; for
                                a name use volumeName
                              rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                          volumeName:
                            description: Name that the volume had in its newest backup at or before asOf.
                              The name is followed across restores; see docs/restore.md.
                            type: string
                            maxLength: 255
                            minLength: 1
                          backupName:
                            description: spec.backupName of the VolumeBackup.
                            type: string
                            maxLength: 255
                            minLength: 1
                          site:
                            description: Site that wrote the backup. Defaults to any site.
                            type: string
                            maxLength: 63
                            x-kubernetes-validations:
                            - message: must be a short name of lower-case letters, digits and -, such
                                as paris-1
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                          tags:
                            description: Tags that the backup must have. It may have others. The tags
                              cinderbank.io/pvc-namespace and cinderbank.io/pvc-name together find every
                              backup of that PVC, also across restores.
                            type: object
                            additionalProperties:
                              type: string
                              maxLength: 255
                            maxProperties: 32
                            x-kubernetes-validations:
                            - message: a tag's name must have 1 to 63 characters
                              rule: self.all(key, key.size() >= 1 && key.size() <= 63)
                          asOf:
                            description: Selects the newest backup whose snapshot was taken at or before
                              this time, for example 2026-11-22T12:00:00Z. Defaults to the current time.
                            type: string
                            format: date-time
                          requireVerified:
                            description: If true, a backup is selected only after a check that its index
                              is valid and all its chunks exist. By default, only backups that are already
                              known to be damaged are excluded.
                            type: boolean
                        x-kubernetes-validations:
                        - message: set at least one of volumeID, volumeName, backupName and tags
                          rule: has(self.volumeID) || has(self.volumeName) || has(self.backupName) ||
                            (has(self.tags) && self.tags.size() > 0)
                        - message: set volumeID or volumeName, not both
                          rule: '!has(self.volumeID) || !has(self.volumeName)'
                      warnings:
                        description: Warnings of the restore plan that chose backupID. `cinderbank restore`
                          sets them, and the operator copies them to status.resolved. They have no other
                          effect.
                        type: array
                        items:
                          description: A warning. It does not stop the restore.
                          type: object
                          required:
                          - reason
                          - message
                          properties:
                            reason:
                              description: Stable, machine-readable reason, for example VolumeTypeSubstituted.
                              type: string
                              maxLength: 1024
                            message:
                              description: What the warning is about, and what to do.
                              type: string
                              maxLength: 32768
                        maxItems: 16
                      emptyIfNone:
                        description: Creates an empty volume if the bank has no backup of the target PVC
                          from any site or time. It requires an existing PVC and the mode Reserve. If
                          unset, the restore fails when no backup matches.
                        type: object
                        required:
                        - bankID
                        properties:
                          bankID:
                            description: The expected status.bankID of the BackupBank. It prevents a wrong
                              bucket or prefix, which has no backups either, from resulting in an empty
                              volume.
                            type: string
                            maxLength: 64
                            minLength: 1
                    x-kubernetes-validations:
                    - message: set exactly one of backupID and selector
                      rule: '[has(self.backupID), has(self.selector)].filter(one, one).size() == 1'
                    - message: site can only be set with backupID; with a selector set selector.site
                      rule: '!has(self.site) || has(self.backupID)'
                    - message: emptyIfNone needs a selector
                      rule: '!has(self.emptyIfNone) || has(self.selector)'
                  recoveryPointRef:
                    description: A RecoveryPoint in this namespace. The catalog of a BackupBank creates
                      them.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  undoRef:
                    description: Undoes a rollback. It names a Completed VolumeRestore in this namespace
                      that replaced the volume of the target PVC. The PVC gets its retained volume back,
                      and no backup is read. It requires the mode Replace.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of an object in this namespace.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                x-kubernetes-validations:
                - message: set exactly one of backupRef, bank, recoveryPointRef and undoRef
                  rule: '[has(self.backupRef), has(self.bank), has(self.recoveryPointRef), has(self.undoRef)].filter(one,
                    one).size() == 1'
              cloudCredentialsRef:
                description: Credentials for the OpenStack project that gets the new volume. Required,
                  unless a ClusterBackupBank provides the only bank of the namespace.
                type: object
                properties:
                  secretName:
                    description: Name of a Secret in this namespace that has the OpenStack credentials
                      under the key clouds.yaml, in the standard format. For a private certificate authority,
                      add its certificate (PEM) under the key cacert.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  cloudName:
                    description: Name of the entry under `clouds:` in clouds.yaml, for example openstack.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
                  nodesCloudName:
                    description: Name of a second entry in the same clouds.yaml, for the project of the
                      cluster's nodes. Set it to use the Device transport for volumes in another project.
                      The temporary or new volume is then transferred to the nodes' project while it is
                      attached.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
                  clusterBank:
                    description: Name of a ClusterBackupBank whose credentials are used instead of a Secret.
                      They reach only the PVCs of this namespace, and work only with the BackupBank of
                      a ClusterBackupBank.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                x-kubernetes-validations:
                - message: set either secretName and cloudName, or only clusterBank
                  rule: 'has(self.clusterBank) ? !(has(self.secretName) || has(self.cloudName) || has(self.nodesCloudName))
                    : has(self.secretName) && has(self.cloudName)'
              target:
                description: Properties of the new volume. Unset fields default to those of the backed-up
                  volume.
                type: object
                properties:
                  name:
                    description: Name of the new volume. Defaults to the backed-up volume's name.
                    type: string
                    maxLength: 255
                    minLength: 1
                  description:
                    description: Description of the new volume.
                    type: string
                    maxLength: 255
                  volumeType:
                    description: Volume type at this site, for example ssd. Defaults to the type from
                      spec.mappings, then to the type with the original name, then to the cloud's default
                      type.
                    type: string
                    maxLength: 255
                    minLength: 1
                  availabilityZone:
                    description: Availability zone at this site, for example nova. The default is chosen
                      in the same way as for volumeType.
                    type: string
                    maxLength: 255
                    minLength: 1
                  sizeGiB:
                    description: Size of the new volume in GiB. It must not be smaller than the backed-up
                      volume, whose size is the default.
                    type: integer
                    format: int64
                    maximum: 16777216
                    minimum: 1
                  metadata:
                    description: 'Additional metadata for the new volume, for example app: db.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a metadata key must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  bootable:
                    description: True if a server can boot from the volume. Defaults to the value of the
                      backed-up volume.
                    type: boolean
                  persistentVolumeClaim:
                    description: A PersistentVolumeClaim (PVC) in this namespace that gets the new volume,
                      through a PersistentVolume of the Cinder CSI driver. See docs/restore-pvc.md.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of the PersistentVolumeClaim in this namespace. It is created
                          if it does not exist. An existing PVC is used if it is not bound yet and its
                          fields match.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      storageClassName:
                        description: StorageClass of the PVC and its PersistentVolume, or an empty string
                          for none. The class is not used to provision the volume. Defaults to the class
                          of the existing PVC, then to that of the backed-up PVC, then to none.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a StorageClass, or empty for none
                          rule: self.matches(r'^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$')
                      accessModes:
                        description: Access modes of the PVC. Defaults to those of the existing PVC, then
                          to those of the backed-up PVC, then to ReadWriteOnce.
                        type: array
                        items:
                          type: string
                          enum:
                          - ReadWriteOnce
                          - ReadOnlyMany
                          - ReadWriteMany
                          - ReadWriteOncePod
                        maxItems: 4
                      volumeMode:
                        description: Volume mode of the PVC. Defaults to that of the existing PVC, then
                          to that of the backed-up PVC, then to Filesystem. A backup without a file system
                          may require this field.
                        type: string
                        enum:
                        - Filesystem
                        - Block
                      fsType:
                        description: File system type with which the CSI driver mounts the volume, for
                          example xfs. Defaults to that of the backed-up PVC, then to the driver's default.
                          If the driver does not recognize the content of the volume, it formats the volume
                          at the first mount, so set volumeMode to Block for raw data.
                        type: string
                        enum:
                        - ext2
                        - ext3
                        - ext4
                        - xfs
                        - btrfs
                      reclaimPolicy:
                        description: 'What happens to the Cinder volume when the PVC is deleted: Retain
                          keeps it, Delete deletes it. Inherit takes the policy of the replaced volume,
                          the backup or the StorageClass; see docs/reference/pvcs.md.'
                        type: string
                        default: Retain
                        enum:
                        - Delete
                        - Retain
                        - Inherit
                      mode:
                        description: How the PVC gets the volume. Create (the default) creates the PVC.
                          Reserve reserves the volume for a PVC with this name, and waits until one is
                          bound to it. Replace performs an in-place restore (rollback), which restarts
                          the Pods and retains the old volume. See docs/rollback.md.
                        type: string
                        enum:
                        - Create
                        - Reserve
                        - Replace
                      oldVolume:
                        description: The current PersistentVolume of the PVC, or an empty string if it
                          has none. The mode Replace requires it. The restore fails if the PVC has a different
                          volume, so applying the same manifest again replaces nothing.
                        type: string
                        maxLength: 253
                      set:
                        description: Groups VolumeRestores with the mode Replace. Their PVCs switch to
                          the new volumes in a single restart, after all volumes are restored. If one
                          restore fails, all of them fail.
                        type: object
                        required:
                        - name
                        - size
                        properties:
                          name:
                            description: Name of the set. Use a new name each time.
                            type: string
                            maxLength: 63
                            x-kubernetes-validations:
                            - message: must be a name of lower-case letters, digits and -, such as shop-1
                              rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                          size:
                            description: Number of VolumeRestores in the set.
                            type: integer
                            format: int64
                            maximum: 256
                            minimum: 1
                    x-kubernetes-validations:
                    - message: the mode Replace needs oldVolume, and other modes forbid it; see the VOLUME
                        column of `kubectl get pvc`
                      rule: (has(self.mode) && self.mode == 'Replace') == has(self.oldVolume)
                    - message: set needs the mode Replace
                      rule: (has(self.mode) && self.mode == 'Replace') || !has(self.set)
              mappings:
                description: Maps the names of the original site to those of this site. spec.target takes
                  precedence.
                type: object
                properties:
                  volumeType:
                    description: 'Maps original volume types to those of this site, for example ssd: nvme.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  availabilityZone:
                    description: 'Maps original availability zones to those of this site, for example
                      az1: nova.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  storageClass:
                    description: 'Maps original StorageClasses to those of this cluster, for example fast:
                      premium.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
              dryRun:
                description: If true, the operator runs all checks and writes status.plan, but creates
                  nothing. The object ends as Completed with the reason DryRun, or as Failed with the
                  reason that the real restore would fail with.
                type: boolean
              drill:
                description: If true, the restore is a drill (restore test). The condition Verified shows
                  the result. In spec.target, only volumeType and availabilityZone may be set. See docs/verification.md.
                type: boolean
              onDelete:
                description: 'What happens to the restored volume when this object is deleted: Detach
                  keeps it, Delete deletes it. Can be changed at any time.'
                type: string
                default: Detach
                enum:
                - Detach
                - Delete
              transport:
                description: How the volume is written. Auto uses the first of Ceph, Device and Glance
                  that is possible. Raw and Qcow2 use Glance with that image format. A backup whose content
                  looks like a disk image (other than LUKS) requires Ceph, Device, or Qcow2 with a storage
                  backend such as Ceph. See docs/transport.md.
                type: string
                default: Auto
                enum:
                - Auto
                - Ceph
                - Device
                - Glance
                - Raw
                - Qcow2
              salvage:
                description: If true, a damaged backup is restored as far as possible. Missing data is
                  replaced by zeros and listed in status.lost. By default the restore of a damaged backup
                  fails, and no volume is created.
                type: boolean
              standby:
                description: Whether the restore takes the volume of a VolumeStandby. Auto (the default)
                  takes one that fits, and applies what is missing. Never leaves the standby alone, for
                  a practice restore. AsIs takes the standby's recovery point without reading the bank.
                  Update is set only by a VolumeStandby. See docs/standby.md.
                type: string
                enum:
                - Auto
                - Never
                - AsIs
                - Update
              allowUnverified:
                description: With standby AsIs, also takes a volume whose record in Cinder has changed
                  since its last update. Somebody may have written to such a volume.
                type: boolean
              delta:
                description: If true, the new volume starts as a clone of a local volume, and only the
                  chunks that differ are downloaded. See docs/delta.md.
                type: boolean
              deltaFrom:
                description: Name or ID of the volume to clone. It implies delta, unless that is false.
                  docs/delta.md says which one is cloned by default.
                type: string
                maxLength: 255
                minLength: 1
              extendToGiB:
                description: With the mode Reserve, extends the reserved volume to this size, for a PVC
                  that was enlarged after its backup. It can be changed until the PVC is bound, and never
                  shrinks the volume. `cinderbank extend` sets it.
                type: integer
                format: int64
                maximum: 16777216
                minimum: 1
              cancel:
                description: Set to true to stop the operation and clean up. The phase then becomes Canceled.
                  The field cannot be set back to false, and has no effect once the phase is final.
                type: boolean
              timeouts:
                description: Timeouts of the individual steps, for example 90s, 15m or 1h30m.
                type: object
                default:
                  snapshot: 10m
                  clone: 1h
                  image: 6h
                  noProgress: 15m
                  attach: 5m
                properties:
                  snapshot:
                    description: Timeout for Cinder to take the snapshot.
                    type: string
                    default: 10m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  clone:
                    description: Timeout for Cinder to create the temporary volume of a backup.
                    type: string
                    default: 1h
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  image:
                    description: Timeout for Cinder to copy the volume into the temporary Glance image
                      or, in a restore, out of it. It also applies to each copy of a root disk.
                    type: string
                    default: 6h
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  noProgress:
                    description: A transfer that makes no progress for this long is started again.
                    type: string
                    default: 15m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
                  attach:
                    description: Timeout for a Job with an attached device to start. After it, the transport
                      Auto falls back to Glance.
                    type: string
                    default: 5m
                    maxLength: 24
                    x-kubernetes-validations:
                    - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                        1h30m or 7d
                      rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                        && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0'
                        + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                        ''))].all(s, s >= 1 && s <= 2592000)
              retryLimit:
                description: Number of retries of a failed step before the phase becomes Failed. Outages
                  do not count.
                type: integer
                format: int64
                default: 3
                maximum: 100
                minimum: 0
            x-kubernetes-validations:
            - fieldPath: .source
              message: source cannot be changed; create a new VolumeRestore instead
              rule: self.source == oldSelf.source || has(oldSelf.source.bank) && !has(oldSelf.source.bank.bankRef)
            - fieldPath: .cloudCredentialsRef
              message: cloudCredentialsRef cannot be changed; create a new VolumeRestore instead
              rule: '!has(oldSelf.cloudCredentialsRef) || has(self.cloudCredentialsRef) && self.cloudCredentialsRef
                == oldSelf.cloudCredentialsRef'
            - fieldPath: .target
              message: target cannot be changed; create a new VolumeRestore instead
              rule: has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target == oldSelf.target)
            - fieldPath: .mappings
              message: mappings cannot be changed; create a new VolumeRestore instead
              rule: has(self.mappings) == has(oldSelf.mappings) && (!has(self.mappings) || self.mappings
                == oldSelf.mappings)
            - fieldPath: .dryRun
              message: dryRun cannot be changed; create a new VolumeRestore instead
              rule: has(self.dryRun) == has(oldSelf.dryRun) && (!has(self.dryRun) || self.dryRun == oldSelf.dryRun)
            - fieldPath: .drill
              message: drill cannot be changed; create a new VolumeRestore instead
              rule: has(self.drill) == has(oldSelf.drill) && (!has(self.drill) || self.drill == oldSelf.drill)
            - message: 'drill cannot be combined with dryRun, salvage or onDelete: Delete; its volume
                is always deleted'
              rule: '!has(self.drill) || !self.drill || !(has(self.dryRun) && self.dryRun || has(self.salvage)
                && self.salvage || has(self.onDelete) && self.onDelete == ''Delete'')'
            - message: with drill, only volumeType and availabilityZone of spec.target can be set
              rule: '!has(self.drill) || !self.drill || !has(self.target) || !(has(self.target.name) ||
                has(self.target.description) || has(self.target.sizeGiB) || has(self.target.bootable)
                || has(self.target.persistentVolumeClaim) || has(self.target.metadata) && self.target.metadata.size()
                > 0)'
            - message: source.undoRef needs target.persistentVolumeClaim with the mode Replace
              rule: '!has(self.source.undoRef) || (has(self.target) && has(self.target.persistentVolumeClaim)
                && has(self.target.persistentVolumeClaim.mode) && self.target.persistentVolumeClaim.mode
                == ''Replace'')'
            - message: source.bank.emptyIfNone needs target.persistentVolumeClaim with the mode Reserve
              rule: '!has(self.source.bank) || !has(self.source.bank.emptyIfNone) || (has(self.target)
                && has(self.target.persistentVolumeClaim) && has(self.target.persistentVolumeClaim.mode)
                && self.target.persistentVolumeClaim.mode == ''Reserve'')'
            - message: extendToGiB needs target.persistentVolumeClaim with the mode Reserve
              rule: '!has(self.extendToGiB) || (has(self.target) && has(self.target.persistentVolumeClaim)
                && has(self.target.persistentVolumeClaim.mode) && self.target.persistentVolumeClaim.mode
                == ''Reserve'')'
            - fieldPath: .timeouts
              message: timeouts cannot be changed; create a new VolumeRestore instead
              rule: has(self.timeouts) == has(oldSelf.timeouts) && (!has(self.timeouts) || self.timeouts
                == oldSelf.timeouts)
            - fieldPath: .retryLimit
              message: retryLimit cannot be changed; create a new VolumeRestore instead
              rule: has(self.retryLimit) == has(oldSelf.retryLimit) && (!has(self.retryLimit) || self.retryLimit
                == oldSelf.retryLimit)
            - fieldPath: .transport
              message: transport cannot be changed; create a new VolumeRestore instead
              rule: has(self.transport) == has(oldSelf.transport) && (!has(self.transport) || self.transport
                == oldSelf.transport)
            - fieldPath: .salvage
              message: salvage cannot be changed; create a new VolumeRestore instead
              rule: has(self.salvage) == has(oldSelf.salvage) && (!has(self.salvage) || self.salvage ==
                oldSelf.salvage)
            - fieldPath: .standby
              message: standby cannot be changed; create a new VolumeRestore instead
              rule: has(self.standby) == has(oldSelf.standby) && (!has(self.standby) || self.standby ==
                oldSelf.standby)
            - fieldPath: .delta
              message: delta cannot be changed; create a new VolumeRestore instead
              rule: has(self.delta) == has(oldSelf.delta) && (!has(self.delta) || self.delta == oldSelf.delta)
            - fieldPath: .deltaFrom
              message: deltaFrom cannot be changed; create a new VolumeRestore instead
              rule: has(self.deltaFrom) == has(oldSelf.deltaFrom) && (!has(self.deltaFrom) || self.deltaFrom
                == oldSelf.deltaFrom)
            - message: drill and salvage never use a standby volume; remove standby
              rule: '!has(self.standby) || self.standby in [''Auto'', ''Never''] || !(has(self.drill)
                && self.drill || has(self.salvage) && self.salvage)'
            - fieldPath: .cancel
              message: cancel cannot be set back to false; create a new VolumeRestore instead
              rule: '!(has(oldSelf.cancel) && oldSelf.cancel) || (has(self.cancel) && self.cancel)'
          status:
            description: The state of the restore. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              phase:
                description: Current phase. A backup goes through Pending, Snapshotting, Cloning, Imaging,
                  Transferring, Committing and CleaningUp. A restore goes through Pending, Transferring,
                  CreatingVolume and CleaningUp, and a drill also through Imaging and Comparing. The Ceph
                  and Device transports skip Imaging, and have CreatingVolume before Transferring. Ceph
                  also skips Cloning. Queued means waiting for a free transfer slot. The final phase is
                  Completed, Failed or Canceled, and can only change to Deleting.
                type: string
                enum:
                - Pending
                - Snapshotting
                - Cloning
                - Imaging
                - Queued
                - Transferring
                - Committing
                - CreatingVolume
                - Comparing
                - CleaningUp
                - Deleting
                - Completed
                - Failed
                - Canceled
              conditions:
                description: Ready is True when the phase is Completed. Reconciling is True while the
                  operator is working on the object. Stalled is True if manual action is needed. Other
                  conditions include Accepted, Banked and CleanedUp.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              progress:
                description: Progress of the transfer. All byte counts except bytesStored refer to uncompressed
                  volume data.
                type: object
                required:
                - summary
                - percent
                - bytesTotal
                - bytesProcessed
                - bytesStored
                - bytesReused
                - bytesZero
                - rateBytesPerSecond
                properties:
                  summary:
                    description: The most important figures in one line, for example `41 %  212 MiB/s  ETA
                      3m`.
                    type: string
                    maxLength: 1024
                  percent:
                    description: Percentage of the volume that has been processed. It is 100 only when
                      the whole volume is done.
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 0
                  bytesTotal:
                    description: Size of the volume in bytes.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesProcessed:
                    description: Bytes of the volume that have been processed.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesRead:
                    description: Bytes that a backup has read from Ceph, which excludes holes and unchanged
                      data. Unset with other transports.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesStored:
                    description: Bytes written into the bank, after compression. 0 for a restore.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesReused:
                    description: Bytes that were deduplicated, because an earlier backup had already stored
                      them. For a delta restore or the update of a standby, the bytes that the volume
                      already had.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesZero:
                    description: Bytes in chunks that contain only zeros, which are skipped. Zeros in
                      other chunks are not counted here; compression removes them.
                    type: integer
                    format: int64
                    minimum: 0
                  rateBytesPerSecond:
                    description: Current speed in bytes of the volume per second. 0 if no transfer runs.
                    type: integer
                    format: int64
                    minimum: 0
                  etaSeconds:
                    description: Estimated seconds until the transfer is done. Set only while the speed
                      has been steady for a while.
                    type: integer
                    format: int64
                    minimum: 0
              backupID:
                description: ID of the backup in the bank. IDs sort by time. For a VolumeBackup it is
                  chosen before anything is created; with the name of the site it identifies the backup
                  at every other site. For a VolumeRestore it is the backup that is restored.
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                    of a VolumeBackup'
                  rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
              site:
                description: Site that wrote the backup (spec.site of its BackupBank).
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - message: must be a short name of lower-case letters, digits and -, such as paris-1
                  rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
              project:
                description: For internal use. ID, region and Keystone of the OpenStack project that contains
                  the temporary resources.
                type: string
                maxLength: 1024
              cloud:
                description: For internal use. Human-readable description of the cloud, project and region.
                  The wording may change in any release.
                type: string
                maxLength: 1024
              nodesProject:
                description: For internal use. The project of the cluster's nodes, if a volume is moved
                  there to be attached.
                type: string
                maxLength: 1024
              source:
                description: Properties of the backed-up volume at the time of the backup.
                type: object
                required:
                - volumeID
                - sizeGiB
                properties:
                  volumeID:
                    description: ID of the volume in Cinder.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  name:
                    description: Name of the volume.
                    type: string
                    maxLength: 1024
                  sizeGiB:
                    description: Provisioned size in GiB.
                    type: integer
                    format: int64
                    minimum: 0
                  description:
                    description: For internal use. Description of the volume.
                    type: string
                    maxLength: 32768
                  volumeType:
                    description: For internal use. Volume type, for example ssd.
                    type: string
                    maxLength: 1024
                  availabilityZone:
                    description: For internal use. Availability zone, for example nova.
                    type: string
                    maxLength: 1024
                  bootable:
                    description: For internal use. True if a server can boot from the volume.
                    type: boolean
                  encrypted:
                    description: For internal use. True if Cinder encrypts the volume.
                    type: boolean
                  encryption:
                    description: For internal use. How the volume is encrypted. For a restore it is set
                      only if the key is stored in the bank with the backup.
                    type: object
                    required:
                    - provider
                    properties:
                      provider:
                        description: Encryption provider, for example luks.
                        type: string
                        maxLength: 1024
                      cipher:
                        description: Cipher, for example aes-xts-plain64.
                        type: string
                        maxLength: 1024
                      keySizeBits:
                        description: Key size in bits, for example 256.
                        type: integer
                        format: int64
                        maximum: 1048576
                        minimum: 0
                      controlLocation:
                        description: Where the volume is decrypted. The value front-end means on the compute
                          host.
                        type: string
                        maxLength: 1024
                      keyID:
                        description: ID of the key in the key manager of the volume's own site.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9-]*$
                  status:
                    description: For internal use. Cinder's status of the volume at that time, for example
                      in-use.
                    type: string
                    maxLength: 1024
                  snapshotID:
                    description: For internal use. ID of the snapshot that the volume was created from,
                      if any.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  createdTime:
                    description: For internal use. When the volume was created.
                    type: string
                    format: date-time
                  metadata:
                    description: For internal use. Metadata of the volume. It is stored in the backup.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  imageMetadata:
                    description: For internal use. Properties of the image that the volume was created
                      from. They are needed to boot from it.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  serverIDs:
                    description: For internal use. IDs of the servers that the volume was attached to.
                    type: array
                    items:
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    maxItems: 4096
              persistentVolumeClaim:
                description: The PersistentVolumeClaim (PVC) and its PersistentVolume. In a backup, this
                  is the PVC of the source volume. In a restore, it is the PVC that gets the new volume.
                type: object
                required:
                - name
                - persistentVolume
                properties:
                  name:
                    description: Name of the PersistentVolumeClaim in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  persistentVolume:
                    description: Name of the PersistentVolume.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  storageClassName:
                    description: For internal use. StorageClass of the PVC. Empty if it has none.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a StorageClass, or empty for none
                      rule: self.matches(r'^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$')
                  accessModes:
                    description: For internal use. Access modes of the PVC.
                    type: array
                    items:
                      type: string
                      enum:
                      - ReadWriteOnce
                      - ReadOnlyMany
                      - ReadWriteMany
                      - ReadWriteOncePod
                    maxItems: 4
                  volumeMode:
                    description: 'For internal use. Volume mode of the PVC: Filesystem or Block.'
                    type: string
                    default: Filesystem
                    enum:
                    - Filesystem
                    - Block
                  fsType:
                    description: For internal use. File system type of the PersistentVolume, if any. It
                      is `unknown` if the operator may not read the PersistentVolume.
                    type: string
                    maxLength: 32
                  metadata:
                    description: The labels and annotations that a backup stores, or that a restore gives
                      to a PVC that it creates.
                    type: object
                    properties:
                      labels:
                        description: For internal use. Labels of the PVC, except for cluster-specific
                          ones.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 65536
                        maxProperties: 1024
                      annotations:
                        description: For internal use. Annotations of the PVC, except for cluster-specific
                          ones.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 65536
                        maxProperties: 1024
                      leftOut:
                        description: Keys that are not kept because they are too large or invalid.
                        type: array
                        items:
                          type: string
                          maxLength: 317
                        maxItems: 16
                  creator:
                    description: What created the backed-up PVC. Set only in a restore. See docs/databases.md.
                    type: object
                    properties:
                      kind:
                        description: Kind of creator. Manifest means a StatefulSet or a deployment tool,
                          and Pod an ephemeral volume.
                        type: string
                        default: Unknown
                        enum:
                        - Manifest
                        - Pod
                        - Controller
                        - Unknown
                      evidence:
                        description: The owner reference, field manager or label that identifies the creator.
                        type: string
                        maxLength: 512
                      guessed:
                        description: True if the evidence is weak.
                        type: boolean
                  request:
                    description: For internal use. Storage that the backed-up PVC requests, for example
                      1500Mi. A restore gives it to a PVC that it creates.
                    type: string
                    maxLength: 32
                  reclaimPolicy:
                    description: For internal use. Reclaim policy of the backed-up PersistentVolume. In
                      a restore, it is set if the backup decides the policy.
                    type: string
                    enum:
                    - Delete
                    - Retain
                    - Inherit
              snapshotTime:
                description: Time of the snapshot. The backup does not contain anything written later.
                type: string
                format: date-time
              sizeBytes:
                description: Size of the volume in bytes.
                type: integer
                format: int64
                minimum: 0
              contentHash:
                description: 'Identifies the content: SHA-256 over the hashes of its chunks.'
                type: string
                maxLength: 128
                pattern: ^[0-9a-f]*$
              contentFormat:
                description: The disk image format that the volume's own bytes look like, such as qcow2,
                  vmdk or luks. Unset for an ordinary disk. A cloud may mistake such a volume for an image.
                type: string
                maxLength: 64
              transport:
                description: The transport in use. For Glance, it is the image format.
                type: string
                enum:
                - Ceph
                - Device
                - Raw
                - Qcow2
                - Vdi
              noCeph:
                description: Why the Ceph transport is not used, although it is configured and spec.transport
                  allows it.
                type: object
                required:
                - reason
                - message
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example CephUnavailable.
                    type: string
                    maxLength: 1024
                  message:
                    description: What went wrong, and what to do about it.
                    type: string
                    maxLength: 32768
              noDevice:
                description: Why the Device transport is not used, although spec.transport allows it.
                type: object
                required:
                - reason
                - message
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example DriverMissing.
                    type: string
                    maxLength: 1024
                  message:
                    description: What is missing, and what to do about it.
                    type: string
                    maxLength: 32768
              transportReason:
                description: Why this transport was chosen, as a stable, machine-readable reason, for
                  example MostlyEmpty.
                type: string
                maxLength: 64
              startTime:
                description: When the backup or restore started.
                type: string
                format: date-time
              completionTime:
                description: When the phase became Completed, Failed or Canceled.
                type: string
                format: date-time
              outcome:
                description: For internal use. Result of the backup or restore. It is decided once, before
                  the cleanup of temporary resources has finished.
                type: object
                required:
                - phase
                - reason
                - message
                - time
                properties:
                  phase:
                    description: 'The final phase: Completed, Failed or Canceled.'
                    type: string
                    enum:
                    - Completed
                    - Failed
                    - Canceled
                  reason:
                    description: Stable, machine-readable reason in CamelCase.
                    type: string
                    maxLength: 1024
                  message:
                    description: Human-readable explanation.
                    type: string
                    maxLength: 32768
                  time:
                    description: When the outcome was decided.
                    type: string
                    format: date-time
                  final:
                    description: True once no temporary resource is left in the cloud.
                    type: boolean
              lastError:
                description: The last error. It stays after a retry has succeeded.
                type: object
                required:
                - reason
                - message
                - time
                - retryable
                properties:
                  reason:
                    description: Stable, machine-readable reason, for example QuotaExceeded.
                    type: string
                    maxLength: 1024
                  message:
                    description: What failed, and what to do about it.
                    type: string
                    maxLength: 32768
                  requestID:
                    description: OpenStack request ID (req-...), for finding the request in the logs of
                      the cloud.
                    type: string
                    maxLength: 1024
                  time:
                    description: When the error occurred.
                    type: string
                    format: date-time
                  retryable:
                    description: True if the operator retries automatically.
                    type: boolean
              failures:
                description: For internal use. Number of consecutive failures. The operator backs off
                  longer after each one. spec.retryLimit applies to the tries in status.intents, not to
                  this number.
                type: integer
                format: int64
                minimum: 0
              nextTryTime:
                description: When the operator retries after a failure.
                type: string
                format: date-time
              delay:
                description: What has delayed the backup or restore since it last made progress, and for
                  how long.
                type: object
                required:
                - state
                - time
                properties:
                  state:
                    description: Kind of delay. Unobserved means that the cloud, bank or cluster cannot
                      be read. Failing means that a step or transfer is failing. Waiting means that a
                      Pod, PVC or other resource is not ready. Queued means that other operations are
                      ahead in the queue. Working means that the cause is resolved, but there is no new
                      progress yet.
                    type: string
                    enum:
                    - Unobserved
                    - Failing
                    - Waiting
                    - Queued
                    - Working
                  reason:
                    description: The latest cause as a stable, machine-readable reason, for example PodNotStarted.
                    type: string
                    maxLength: 1024
                  message:
                    description: Human-readable explanation of the latest cause.
                    type: string
                    maxLength: 32768
                  time:
                    description: For internal use. The time up to which the durations of this delay are
                      counted.
                    type: string
                    format: date-time
                  needsPerson:
                    description: True if manual action is needed to resolve the cause.
                    type: boolean
                  heldSeconds:
                    description: Total delay in seconds, from all causes.
                    type: integer
                    format: int64
                    minimum: 0
                  pausedSeconds:
                    description: For internal use. Seconds spent in the state Working, or in the state
                      Queued at the same queue position.
                    type: integer
                    format: int64
                    minimum: 0
                  workedSeconds:
                    description: For internal use. Seconds of work before the delay. The more work would
                      be lost, the longer the operator waits before it gives up.
                    type: integer
                    format: int64
                    minimum: 0
              furthestBytes:
                description: For internal use. Highest number of bytes that any attempt of the current
                  transfer has processed. A new attempt counts as progress only after it exceeds this
                  number.
                type: integer
                format: int64
                minimum: 0
              transferAttempt:
                description: For internal use. How many transfers were started.
                type: integer
                format: int64
                minimum: 0
              temporaries:
                description: Temporary resources that currently exist because of this object. Empty after
                  the cleanup.
                type: array
                items:
                  description: A temporary resource that currently exists because of this object.
                  type: object
                  required:
                  - kind
                  - id
                  properties:
                    kind:
                      description: 'Kind of resource: snapshot, volume, image, persistentvolume or persistentvolumeclaim.'
                      type: string
                      maxLength: 1024
                    id:
                      description: ID of the resource in Cinder or Glance, or its UID in Kubernetes.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the resource.
                      type: string
                      maxLength: 1024
                maxItems: 64
              intents:
                description: For internal use. Actions that the operator has started.
                type: array
                items:
                  description: An action that the operator started. If the response is lost, the operator
                    uses this record to find the result.
                  type: object
                  required:
                  - step
                  - time
                  properties:
                    step:
                      description: The action, for example snapshot or transfer.
                      type: string
                      maxLength: 1024
                    time:
                      description: Time just before the request was sent.
                      type: string
                      format: date-time
                    tries:
                      description: Number of attempts. An action is repeated if its result failed or disappeared.
                        Attempts before a change of transport do not count.
                      type: integer
                      format: int64
                      default: 1
                      minimum: 0
                    resourceID:
                      description: ID of the result, if it is known.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9._-]*$
                    seen:
                      description: True once the result was confirmed, so that it cannot appear late.
                      type: boolean
                maxItems: 32
              volumeID:
                description: ID of the new volume in Cinder. Use the volume only once the phase is Completed.
                type: string
                maxLength: 64
                pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
              imageProven:
                description: For internal use. ID of the temporary image that was verified to contain
                  the backup's data.
                type: string
                maxLength: 64
                pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
              requiredEncryption:
                description: For internal use. How the new volume must be encrypted, if the backup has
                  the plaintext of an encrypted volume.
                type: string
                maxLength: 1024
              lost:
                description: Ranges that are missing from the bank and were replaced by zeros. Set only
                  with spec.salvage.
                type: object
                required:
                - count
                - ranges
                properties:
                  count:
                    description: Number of ranges.
                    type: integer
                    format: int64
                    minimum: 1
                  bytes:
                    description: Total size of the ranges in bytes.
                    type: integer
                    format: int64
                    minimum: 0
                  lostBytes:
                    description: For internal use. Written only by version 0.6.0 and earlier. Use bytes.
                    type: integer
                    format: int64
                    minimum: 0
                  ranges:
                    description: The first and last byte of the first 100 ranges, for example 4194304-8388607.
                    type: array
                    items:
                      type: string
                      maxLength: 39
                      pattern: ^[0-9]{1,19}-[0-9]{1,19}$
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 100
              resolved:
                description: The backup that spec.source names.
                type: object
                required:
                - backupID
                - bank
                - site
                - snapshotTime
                - reason
                properties:
                  backupID:
                    description: For internal use. ID of the backup.
                    type: string
                    maxLength: 26
                    x-kubernetes-validations:
                    - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                        of a VolumeBackup'
                      rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                  bank:
                    description: The BackupBank that the backup is read from.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  site:
                    description: For internal use. Site that wrote the backup.
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                    - message: must be a short name of lower-case letters, digits and -, such as paris-1
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                  snapshotTime:
                    description: For internal use. Time of the snapshot.
                    type: string
                    format: date-time
                  reason:
                    description: 'How the backup was chosen: NewestThatFits if a selector was used, and
                      otherwise Named.'
                    type: string
                    maxLength: 1024
                  message:
                    description: Human-readable description of the search.
                    type: string
                    maxLength: 32768
                  warnings:
                    description: Warnings about newer backups that were skipped, and about other volumes
                      that you may have meant.
                    type: array
                    items:
                      description: A warning. It does not stop the restore.
                      type: object
                      required:
                      - reason
                      - message
                      properties:
                        reason:
                          description: Stable, machine-readable reason, for example VolumeTypeSubstituted.
                          type: string
                          maxLength: 1024
                        message:
                          description: What the warning is about, and what to do.
                          type: string
                          maxLength: 32768
                    maxItems: 16
                  history:
                    description: For internal use. The selected backup and those before it, from which
                      a restore of several volumes chooses one run. Set only for a selector, in a dry
                      run or with the mode Reserve.
                    type: array
                    items:
                      description: A usable backup, and the state of its run in the bank.
                      type: object
                      required:
                      - site
                      - backupID
                      - volumeID
                      - snapshotTime
                      - run
                      - originalRun
                      properties:
                        site:
                          description: Site that wrote the backup.
                          type: string
                          maxLength: 63
                          x-kubernetes-validations:
                          - message: must be a short name of lower-case letters, digits and -, such as
                              paris-1
                            rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                        backupID:
                          description: ID of the backup.
                          type: string
                          maxLength: 26
                          x-kubernetes-validations:
                          - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                              of a VolumeBackup'
                            rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                        volumeID:
                          description: ID of the backed-up volume.
                          type: string
                          maxLength: 1024
                        snapshotTime:
                          description: Time of the snapshot.
                          type: string
                          format: date-time
                        run:
                          description: POLICY/TIME, set/NAME, set/NAME#LEADER or batch/ID, or the ID of
                            a backup that was made alone.
                          type: string
                          maxLength: 1024
                        originalRun:
                          description: The run whose failed backups this one repeats, or else the same
                            as run.
                          type: string
                          maxLength: 1024
                        policy:
                          description: NAMESPACE/NAME of the policy that made the backup.
                          type: string
                          maxLength: 1024
                        group:
                          description: The consistency group of the backup, if it has one.
                          type: string
                          maxLength: 1024
                        number:
                          description: Sequence number of the run in its policy, or 0.
                          type: integer
                          format: int64
                          minimum: 0
                        complete:
                          description: True if the run was checked, and the bank has a usable backup of
                            each of its volumes. The check stops at the newest complete run.
                          type: boolean
                        members:
                          description: IDs of the volumes of the consistency group, if the run is complete.
                          type: array
                          items:
                            type: string
                            maxLength: 1024
                          maxItems: 1024
                        missing:
                          description: The volumes that the run lacks, if it was checked.
                          type: string
                          maxLength: 1024
                        restored:
                          description: True if a restore created the backed-up volume.
                          type: boolean
                        meetsObjective:
                          description: Whether the backup is known to meet the objective of its ClusterBackupBank
                            now, or at asOf. Unset in other banks.
                          type: boolean
                    maxItems: 64
              placement:
                description: Volume type and availability zone of the new volume, and why they were chosen.
                type: object
                required:
                - volumeTypeWhy
                - availabilityZoneWhy
                properties:
                  volumeType:
                    description: Requested volume type.
                    type: string
                    maxLength: 1024
                  volumeTypeWhy:
                    description: Why this volume type was chosen. The value is Requested (set in spec.target),
                      Mapped (by spec.mappings), SameName (as for the backed-up volume), `Claim` (required
                      by the PVC) or Default (chosen by the cloud).
                    type: string
                    enum:
                    - Requested
                    - Mapped
                    - SameName
                    - Default
                    - Claim
                  availabilityZone:
                    description: Requested availability zone.
                    type: string
                    maxLength: 1024
                  availabilityZoneWhy:
                    description: Why this availability zone was chosen. The values mean the same as in
                      volumeTypeWhy.
                    type: string
                    enum:
                    - Requested
                    - Mapped
                    - SameName
                    - Default
                    - Claim
                  warnings:
                    description: Set if type or zone differ from those of the backed-up volume.
                    type: array
                    items:
                      description: A warning. It does not stop the restore.
                      type: object
                      required:
                      - reason
                      - message
                      properties:
                        reason:
                          description: Stable, machine-readable reason, for example VolumeTypeSubstituted.
                          type: string
                          maxLength: 1024
                        message:
                          description: What the warning is about, and what to do.
                          type: string
                          maxLength: 32768
                    maxItems: 16
              plan:
                description: What the restore would do. Set only with spec.dryRun.
                type: object
                required:
                - sizeGiB
                - bytesToMove
                - chunks
                properties:
                  sizeGiB:
                    description: Size of the new volume in GiB.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesToMove:
                    description: Bytes to transfer from the bank. This is only the used data, or the whole
                      volume with the transport Raw. For a delta restore it is the upper limit, because
                      only the comparison shows what differs.
                    type: integer
                    format: int64
                    minimum: 0
                  quotaLeft:
                    description: Quota that the project has left. Unset if the cloud does not report it.
                    type: object
                    properties:
                      volumes:
                        description: Number of volumes that the project can still create.
                        type: integer
                        format: int64
                        minimum: 0
                      volumeGiB:
                        description: Remaining volume capacity in GiB.
                        type: integer
                        format: int64
                        minimum: 0
                  chunks:
                    description: Result of checking that the chunks of the backup exist. Their data is
                      not read.
                    type: object
                    required:
                    - total
                    - looked
                    - missing
                    properties:
                      total:
                        description: Number of chunks of the volume.
                        type: integer
                        format: int64
                        minimum: 0
                      looked:
                        description: How many chunks were checked.
                        type: integer
                        format: int64
                        minimum: 0
                      missing:
                        description: How many of the checked chunks do not exist, or are known to be damaged.
                        type: integer
                        format: int64
                        minimum: 0
                      problem:
                        description: Why the check stopped early.
                        type: string
                        maxLength: 32768
                  warnings:
                    description: What would make the restore fail or change its result.
                    type: array
                    items:
                      description: A warning. It does not stop the restore.
                      type: object
                      required:
                      - reason
                      - message
                      properties:
                        reason:
                          description: Stable, machine-readable reason, for example VolumeTypeSubstituted.
                          type: string
                          maxLength: 1024
                        message:
                          description: What the warning is about, and what to do.
                          type: string
                          maxLength: 32768
                    maxItems: 16
                  run:
                    description: 'For internal use. The run that made the backup: POLICY/TIME, set/NAME
                      or batch/ID. Unset if the backup was made alone.'
                    type: string
                    maxLength: 128
              different:
                description: Where the scratch volume of a drill differs from the backup, in whole chunks.
                type: object
                required:
                - count
                - bytes
                - ranges
                properties:
                  count:
                    description: Number of ranges.
                    type: integer
                    format: int64
                    minimum: 1
                  bytes:
                    description: Total size of the ranges in bytes.
                    type: integer
                    format: int64
                    minimum: 0
                  ranges:
                    description: The first and last byte of the first 100 ranges, for example 4194304-8388607.
                    type: array
                    items:
                      type: string
                      maxLength: 39
                      pattern: ^[0-9]{1,19}-[0-9]{1,19}$
                    maxItems: 100
              swap:
                description: Progress of binding the PVC to the new volume. Set only with the modes Reserve
                  and Replace.
                type: object
                required:
                - stage
                - time
                properties:
                  stage:
                    description: Current stage. Reserved means that the new volume is fully restored and
                      waits for the PVC. The other stages occur only with the mode Replace. Committed
                      means that all volumes of the set are restored and the checks have passed. Closed
                      means that no new Pod can use the old PVC. Stopped means that no Pod uses it.
                    type: string
                    enum:
                    - Reserved
                    - Committed
                    - Closed
                    - Stopped
                  time:
                    description: For internal use. When this stage began.
                    type: string
                    format: date-time
                  oldVolume:
                    description: The previous PersistentVolume of the PVC. It is kept with the reclaim
                      policy Retain.
                    type: string
                    maxLength: 253
                  oldVolumeID:
                    description: Cinder ID of the previous volume.
                    type: string
                    maxLength: 64
                  claimUID:
                    description: For internal use. UID of the old PVC.
                    type: string
                    maxLength: 64
                  claimFields:
                    description: For internal use. Owners, size and data source of the old PVC, as JSON.
                      The new PVC gets them.
                    type: string
                    maxLength: 8192
                  statefulSet:
                    description: For internal use. The StatefulSet whose Pod used the old PVC. It is cleared
                      once the StatefulSet has been notified that the new PVC is bound.
                    type: string
                    maxLength: 253
                  restartsPods:
                    description: For internal use. True if a Pod used the old PVC, and its controller
                      is expected to create it again.
                    type: boolean
                  decision:
                    description: Whether the rollback is kept or reverted. Bound means that the PVC has
                      the new volume and waits for the rest of its set. Confirmed means that the set keeps
                      its new volumes and cannot be canceled. In Withdrawing and Withdrawn, the operator
                      makes sure that no Pod has started on a new volume. Reverting means that no Pod
                      has, and the PVC gets its old volume back.
                    type: string
                    enum:
                    - Bound
                    - Confirmed
                    - Withdrawing
                    - Withdrawn
                    - Reverting
                  cause:
                    description: Why the operator began to revert the rollback.
                    type: string
                    maxLength: 1500
                  lastProgressTime:
                    description: For internal use. When the replacement of the volume last made progress.
                    type: string
                    format: date-time
                  capacityGiB:
                    description: For internal use. With the mode Reserve, the largest PVC that can bind
                      to the reserved volume. It is 0 while that is extended.
                    type: integer
                    format: int64
                    minimum: 0
              sizeGiB:
                description: For internal use. Size of the new volume in GiB, if its PVC requires more
                  than spec.target.sizeGiB or the size of the backup.
                type: integer
                format: int64
                minimum: 0
              empty:
                description: True if the PVC gets an empty volume, because emptyIfNone is set and the
                  bank has no backup of it.
                type: boolean
              standby:
                description: The VolumeStandby whose volume the restore uses, or would use without spec.dryRun.
                type: object
                required:
                - name
                - source
                properties:
                  name:
                    description: Name of the VolumeStandby.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  source:
                    description: The entry in its status.volumes.
                    type: string
                    maxLength: 320
                    minLength: 1
                  stage:
                    description: For internal use. Waiting for the volume, Leased while it is written,
                      Written, and then Taken. Returned means that the restore has left the volume to
                      the standby.
                    type: string
                    default: Waiting
                    enum:
                    - Waiting
                    - Leased
                    - Written
                    - Taken
                    - Returned
                  tags:
                    description: For internal use. Tags of the backup. An update keeps them for a failover
                      without the bank.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  backupName:
                    description: For internal use. Name of the backup, which an update keeps for the same
                      purpose.
                    type: string
                    maxLength: 1024
                  lease:
                    description: For internal use. Number of the lease.
                    type: integer
                    format: int64
                    minimum: 0
                  updatedAt:
                    description: For internal use. Cinder's updated_at of the volume when it was last
                      read.
                    type: string
                    maxLength: 1024
                  attachmentID:
                    description: For internal use. The attachment of the job.
                    type: string
                    maxLength: 1024
                  started:
                    description: For internal use. True once a job may have written to the volume.
                    type: boolean
                  hasBase:
                    description: For internal use. True if Cinder's record proves that the volume still
                      had the previous backup when the job started.
                    type: boolean
                  untouched:
                    description: For internal use. True if Cinder's record shows no foreign attachment
                      since the last job started.
                    type: boolean
                  result:
                    description: For internal use. The result of the job. Unset if none was needed.
                    type: object
                    required:
                    - comparedAll
                    properties:
                      comparedAll:
                        description: True if every chunk of the volume was compared with the backup.
                        type: boolean
                      foreignBytes:
                        description: Size of the chunks that matched neither the old backup nor the new
                          one, and were repaired.
                        type: integer
                        format: int64
                        minimum: 0
                      stamp:
                        description: For internal use. Digest of the versions of the volume's Ceph objects.
                        type: string
                        maxLength: 1024
              deltaFrom:
                description: ID of the volume that a delta restore clones. Unset for a full restore, also
                  after a fallback to one.
                type: string
                maxLength: 64
                pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
              deltaUsesSnapshot:
                description: For internal use. True if the clone is made from a temporary snapshot of
                  that volume. The snapshot may outlast the phase Completed; the condition CleanedUp shows
                  when it is deleted.
                type: boolean
              drill:
                description: For internal use. Written only by version 0.6.0 and earlier. Use status.transport,
                  status.different and the condition Verified.
                type: object
                required:
                - transport
                properties:
                  transport:
                    description: Format of the image.
                    type: string
                    enum:
                    - Raw
                    - Qcow2
                    - Vdi
                  transportReason:
                    description: Why this format was chosen, if it is the same as status.transport.
                    type: string
                    maxLength: 128
                  compared:
                    description: True if the whole volume was compared.
                    type: boolean
                  different:
                    description: The ranges in which the volume differs from the backup.
                    type: object
                    required:
                    - count
                    - differentBytes
                    - ranges
                    properties:
                      count:
                        description: Number of ranges.
                        type: integer
                        format: int64
                        minimum: 1
                      differentBytes:
                        description: Total size of the ranges in bytes.
                        type: integer
                        format: int64
                        minimum: 0
                      ranges:
                        description: The first 100 ranges.
                        type: array
                        items:
                          description: A range of the volume.
                          type: object
                          required:
                          - firstByte
                          - lastByte
                          properties:
                            firstByte:
                              description: Offset of the first byte, counted from 0.
                              type: integer
                              format: int64
                              minimum: 0
                            lastByte:
                              description: Offset of the last byte.
                              type: integer
                              format: int64
                              minimum: 0
                        maxItems: 100
            x-kubernetes-validations:
            - message: the phases Completed, Failed and Canceled are final
              rule: '!has(oldSelf.phase) || !(oldSelf.phase in [''Canceled'', ''Completed'', ''Failed''])
                || (has(self.phase) && self.phase in [oldSelf.phase, ''Deleting''])'
            - message: 'backupID cannot be changed: resources in the cloud and in the bank are found by
                it'
              rule: '!has(oldSelf.backupID) || (has(self.backupID) && self.backupID == oldSelf.backupID)'
            default:
              phase: Pending
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: volumestandbys.cinderbank.io
  labels:
    app.kubernetes.io/name: cinderbank
  annotations:
    cinderbank.io/schema-hash: ad0acf76cc9d63e4
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cinderbank.io
  scope: Namespaced
  names:
    kind: VolumeStandby
    listKind: VolumeStandbyList
    plural: volumestandbys
    singular: volumestandby
    shortNames:
    - vsb
    categories:
    - cinderbank
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Site
      type: string
      description: Site whose backups are followed
      jsonPath: .spec.site
    - name: Volumes
      type: integer
      description: Number of selected volumes
      jsonPath: .status.volumeCount
    - name: Lag
      type: date
      description: Age of the oldest recovery point
      jsonPath: .status.oldestSnapshotTime
    - name: Ready
      type: string
      description: True if every volume is ready for a failover
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Bank
      type: string
      description: The BackupBank
      jsonPath: .spec.bankRef.name
      priority: 1
    - name: Message
      type: string
      description: Message of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: VolumeStandby keeps Cinder volumes at a recovery site up to date with the backups
          of another site. A VolumeRestore takes such a volume instead of transferring all data.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'VolumeStandby: the kind of this object.'
            type: string
          metadata:
            type: object
          spec:
            description: Which volumes to keep ready, and where.
            type: object
            required:
            - site
            properties:
              bankRef:
                description: The BackupBank to read from. It may be ReadOnly. Required, unless a ClusterBackupBank
                  provides the only bank of the namespace.
                type: object
                required:
                - name
                properties:
                  name:
                    description: Name of an object in this namespace.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
              site:
                description: The site whose backups are followed.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - message: must be a short name of lower-case letters, digits and -, such as paris-1
                  rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
              cloudCredentialsRef:
                description: Credentials for the OpenStack project that gets the standby volumes. The
                  project cannot be changed. Required, unless a ClusterBackupBank provides the only bank
                  of the namespace.
                type: object
                properties:
                  secretName:
                    description: Name of a Secret in this namespace that has the OpenStack credentials
                      under the key clouds.yaml, in the standard format. For a private certificate authority,
                      add its certificate (PEM) under the key cacert.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                  cloudName:
                    description: Name of the entry under `clouds:` in clouds.yaml, for example openstack.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
                  nodesCloudName:
                    description: Name of a second entry in the same clouds.yaml, for the project of the
                      cluster's nodes. Set it to use the Device transport for volumes in another project.
                      The temporary or new volume is then transferred to the nodes' project while it is
                      attached.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
                  clusterBank:
                    description: Name of a ClusterBackupBank whose credentials are used instead of a Secret.
                      They reach only the PVCs of this namespace, and work only with the BackupBank of
                      a ClusterBackupBank.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a Kubernetes object in this namespace, such as openstack
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                x-kubernetes-validations:
                - message: set either secretName and cloudName, or only clusterBank
                  rule: 'has(self.clusterBank) ? !(has(self.secretName) || has(self.cloudName) || has(self.nodesCloudName))
                    : has(self.secretName) && has(self.cloudName)'
              selector:
                description: Selects the volumes that match any entry of volumes, pvcs or namespaces.
                  If these are empty, all volumes of the site are selected. The limit is 256 volumes.
                type: object
                default:
                  volumes: []
                  pvcs: []
                  namespaces: []
                  exclude: []
                  tags: {}
                properties:
                  volumes:
                    description: Names or IDs of volumes at the original site.
                    type: array
                    items:
                      type: string
                      maxLength: 320
                      minLength: 1
                    maxItems: 256
                  pvcs:
                    description: PVCs at the original site, as NAMESPACE/NAME, or as NAME if the namespace
                      has the same name as this one.
                    type: array
                    items:
                      type: string
                      maxLength: 320
                      minLength: 1
                    maxItems: 256
                  namespaces:
                    description: Selects all PVCs of these namespaces at the original site.
                    type: array
                    items:
                      type: string
                      maxLength: 253
                      x-kubernetes-validations:
                      - message: must be the name of a Kubernetes object in this namespace, such as openstack
                        rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                    maxItems: 64
                  exclude:
                    description: Volumes and PVCs to leave out, in the form of the fields volumes and
                      pvcs.
                    type: array
                    items:
                      type: string
                      maxLength: 320
                      minLength: 1
                    maxItems: 256
                  tags:
                    description: Only backups with all of these tags are used.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                    maxProperties: 32
                    x-kubernetes-validations:
                    - message: a tag's name must have 1 to 63 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 63)
              volumeType:
                description: Volume type of new standby volumes. The default is chosen as for a VolumeRestore.
                type: string
                maxLength: 255
                minLength: 1
              availabilityZone:
                description: Availability zone of new standby volumes. The default is chosen as for a
                  VolumeRestore.
                type: string
                maxLength: 255
                minLength: 1
              mappings:
                description: Maps the names of the original site to those of this site. Use the same mappings
                  in the restore.
                type: object
                properties:
                  volumeType:
                    description: 'Maps original volume types to those of this site, for example ssd: nvme.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  availabilityZone:
                    description: 'Maps original availability zones to those of this site, for example
                      az1: nova.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
                  storageClass:
                    description: 'Maps original StorageClasses to those of this cluster, for example fast:
                      premium.'
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                      minLength: 1
                    maxProperties: 64
                    x-kubernetes-validations:
                    - message: a name must have 1 to 255 characters
                      rule: self.all(key, key.size() >= 1 && key.size() <= 255)
              delta:
                description: If true, a new standby volume starts as a clone of a volume of the same lineage
                  in this project. See docs/delta.md.
                type: boolean
              interval:
                description: How often the bank is checked for new backups. Values below 5s count as 5s.
                type: string
                default: 1m
                maxLength: 24
                x-kubernetes-validations:
                - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                    1h30m or 7d
                  rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                    && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0' +
                    self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                    ''))].all(s, s >= 1 && s <= 2592000)
              maxLag:
                description: Ready is False while the data of a volume is older than this, for example
                  2h. If unset, the lag does not affect Ready.
                type: string
                maxLength: 24
                x-kubernetes-validations:
                - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m,
                    1h30m or 7d
                  rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                    && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400 * int('0' +
                    self.find('[0-9]+d').replace('d', '')) + 604800 * int('0' + self.find('[0-9]+w').replace('w',
                    ''))].all(s, s >= 1 && s <= 2592000)
              deletionPolicy:
                description: What happens to a standby volume when this object is deleted or no longer
                  selects it. Retain keeps it, and a VolumeStandby with the same namespace and name can
                  adopt it. Volumes that were handed over are never deleted.
                type: string
                default: Retain
                enum:
                - Retain
                - Delete
              acceptedVolumeIDs:
                description: IDs of volumes at the original site that the standby may follow although
                  they are unrelated to the ones it holds, for example after a PVC was recreated. Their
                  backups overwrite the standby's data.
                type: array
                items:
                  type: string
                  maxLength: 320
                  minLength: 1
                maxItems: 256
            x-kubernetes-validations:
            - fieldPath: .bankRef
              message: bankRef cannot be changed; create another VolumeStandby instead
              rule: '!has(oldSelf.bankRef) || has(self.bankRef) && self.bankRef == oldSelf.bankRef'
            - fieldPath: .site
              message: site cannot be changed; create another VolumeStandby instead
              rule: self.site == oldSelf.site
            - message: cloudCredentialsRef.clusterBank cannot be changed; create another VolumeStandby
                instead
              rule: '!has(oldSelf.cloudCredentialsRef) || has(self.cloudCredentialsRef) && has(self.cloudCredentialsRef.clusterBank)
                == has(oldSelf.cloudCredentialsRef.clusterBank) && (!has(self.cloudCredentialsRef.clusterBank)
                || self.cloudCredentialsRef == oldSelf.cloudCredentialsRef)'
          status:
            description: The state of the standby. Only the operator writes it.
            type: object
            properties:
              observedGeneration:
                description: The metadata.generation that this status describes.
                type: integer
                format: int64
                minimum: 0
              conditions:
                description: Ready is True if every volume has a verified recovery point and follows the
                  bank. Synced is True if every volume has the newest complete run. Reconciling is True
                  while the operator works towards Ready. Stalled is True if manual action is needed.
                  Accepted is False if the cloud credentials cannot be used.
                type: array
                items:
                  description: A standard Kubernetes condition, which `kubectl wait` and GitOps tools
                    can read.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: Type of the condition, such as Ready, Reconciling or Stalled.
                      type: string
                      maxLength: 316
                    status:
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason in CamelCase. It is stable, so scripts can
                        rely on it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: Human-readable explanation, including what to do. The wording may change
                        in any release.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status of this condition last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      type: integer
                      format: int64
                      minimum: 0
                maxItems: 16
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              project:
                description: For internal use. ID, region and Keystone of the OpenStack project of the
                  volumes.
                type: string
                maxLength: 1024
              volumeCount:
                description: Number of selected volumes.
                type: integer
                format: int64
                minimum: 0
              readyCount:
                description: Number of volumes with a verified recovery point.
                type: integer
                format: int64
                minimum: 0
              oldestSnapshotTime:
                description: Time of the oldest recovery point. Its age is the lag.
                type: string
                format: date-time
              volumes:
                description: The standby of each selected volume or PVC.
                type: array
                items:
                  description: The standby of one volume or PVC.
                  type: object
                  required:
                  - source
                  properties:
                    source:
                      description: NAMESPACE/NAME of the backed-up PVC, or the ID of a backed-up volume
                        without a PVC.
                      type: string
                      maxLength: 320
                      minLength: 1
                    sourceVolumeID:
                      description: ID of the backed-up volume.
                      type: string
                      maxLength: 1024
                    originID:
                      description: For internal use. ID of the first volume in its lineage. Rollbacks
                        and restores keep it.
                      type: string
                      maxLength: 1024
                    name:
                      description: Name of the backed-up volume.
                      type: string
                      maxLength: 1024
                    sourceProperties:
                      description: For internal use. What a failover without the bank uses if the VolumeRestore
                        of the last update was deleted.
                      type: object
                      properties:
                        volumeType:
                          description: Volume type at the original site.
                          type: string
                          maxLength: 1024
                        availabilityZone:
                          description: Availability zone at the original site.
                          type: string
                          maxLength: 1024
                        bootable:
                          description: True if a server can boot from the volume.
                          type: boolean
                        tags:
                          description: The tags of its backups that describe its PVC and its encryption.
                          type: object
                          additionalProperties:
                            type: string
                            maxLength: 1024
                          maxProperties: 32
                    state:
                      description: State of the standby volume. Modified means that somebody else may
                        have written to it.
                      type: string
                      default: Filling
                      enum:
                      - Filling
                      - Current
                      - Updating
                      - Modified
                      - InUse
                      - Failed
                      - HandingOver
                      - UsedUp
                    message:
                      description: Human-readable explanation of the state.
                      type: string
                      maxLength: 1024
                    volumeID:
                      description: ID of the standby volume in Cinder. Do not attach it.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    sizeGiB:
                      description: Size of the standby volume.
                      type: integer
                      format: int64
                      minimum: 0
                    volumeType:
                      description: Volume type of the standby volume.
                      type: string
                      maxLength: 1024
                    availabilityZone:
                      description: Availability zone of the standby volume.
                      type: string
                      maxLength: 1024
                    requestedType:
                      description: For internal use. The volume type that was requested. Unset for the
                        cloud's default.
                      type: string
                      maxLength: 1024
                    requestedZone:
                      description: For internal use. The availability zone that was requested. Unset for
                        the cloud's default.
                      type: string
                      maxLength: 1024
                    deltaFrom:
                      description: ID of the volume that the standby volume was cloned from.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    noDelta:
                      description: Why the standby volume started empty, although spec.delta is set.
                      type: string
                      maxLength: 1024
                    noDeltaSnapshot:
                      description: Why the old volume was cloned directly, although Ceph and Cinder are
                        suited to a temporary snapshot.
                      type: string
                      maxLength: 1024
                    mayBeFlattened:
                      description: For internal use. True until a volume from a temporary snapshot has
                        been compared after that was deleted.
                      type: boolean
                    recoveryPoint:
                      description: The backup that a failover without the bank gives. It changes when
                        all volumes of a run have the new backup.
                      type: object
                      required:
                      - backupID
                      - snapshotTime
                      - contentHash
                      - sizeGiB
                      - transport
                      properties:
                        backupID:
                          description: ID of the backup.
                          type: string
                          maxLength: 26
                          x-kubernetes-validations:
                          - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                              of a VolumeBackup'
                            rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                        snapshotTime:
                          description: Time of its snapshot.
                          type: string
                          format: date-time
                        run:
                          description: The run that made it. The volumes of one run advance together.
                          type: string
                          maxLength: 1024
                        contentHash:
                          description: For internal use. Identifies the data of the backup.
                          type: string
                          maxLength: 1024
                        sizeGiB:
                          description: For internal use. Size of the volume after the write.
                          type: integer
                          format: int64
                          minimum: 0
                        transport:
                          description: For internal use. The transport that wrote it.
                          type: string
                          enum:
                          - Ceph
                          - Device
                        updatedAt:
                          description: For internal use. Cinder's updated_at after the write. Empty if
                            a foreign attachment cannot be ruled out.
                          type: string
                          maxLength: 1024
                        stamp:
                          description: For internal use. Digest of the versions of the volume's Ceph objects
                            after the write.
                          type: string
                          maxLength: 1024
                        restore:
                          description: For internal use. The VolumeRestore of the update. Its status describes
                            the backup if the bank is lost.
                          type: string
                          maxLength: 1024
                    target:
                      description: The backup of the newest complete run.
                      type: object
                      required:
                      - backupID
                      - snapshotTime
                      properties:
                        backupID:
                          description: ID of the backup.
                          type: string
                          maxLength: 26
                          x-kubernetes-validations:
                          - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                              of a VolumeBackup'
                            rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                        snapshotTime:
                          description: Time of its snapshot.
                          type: string
                          format: date-time
                        run:
                          description: The run that made it. The volumes of one run advance together.
                          type: string
                          maxLength: 1024
                    content:
                      description: For internal use. The backup that was last written to the volume. Unset
                        if that write was interrupted.
                      type: object
                      required:
                      - backupID
                      - snapshotTime
                      - contentHash
                      - sizeGiB
                      - transport
                      properties:
                        backupID:
                          description: ID of the backup.
                          type: string
                          maxLength: 26
                          x-kubernetes-validations:
                          - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                              of a VolumeBackup'
                            rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                        snapshotTime:
                          description: Time of its snapshot.
                          type: string
                          format: date-time
                        run:
                          description: The run that made it. The volumes of one run advance together.
                          type: string
                          maxLength: 1024
                        contentHash:
                          description: For internal use. Identifies the data of the backup.
                          type: string
                          maxLength: 1024
                        sizeGiB:
                          description: For internal use. Size of the volume after the write.
                          type: integer
                          format: int64
                          minimum: 0
                        transport:
                          description: For internal use. The transport that wrote it.
                          type: string
                          enum:
                          - Ceph
                          - Device
                        updatedAt:
                          description: For internal use. Cinder's updated_at after the write. Empty if
                            a foreign attachment cannot be ruled out.
                          type: string
                          maxLength: 1024
                        stamp:
                          description: For internal use. Digest of the versions of the volume's Ceph objects
                            after the write.
                          type: string
                          maxLength: 1024
                        restore:
                          description: For internal use. The VolumeRestore of the update. Its status describes
                            the backup if the bank is lost.
                          type: string
                          maxLength: 1024
                    snapshotID:
                      description: For internal use. The snapshot that preserves the recovery point during
                        an update.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    busySinceTime:
                      description: For internal use. Since when Cinder has been creating or extending
                        the volume, or creating or deleting a snapshot of it.
                      type: string
                      format: date-time
                    update:
                      description: Name of the VolumeRestore of the current update.
                      type: string
                      maxLength: 1024
                    lease:
                      description: For internal use. The VolumeRestore that may write the volume.
                      type: object
                      required:
                      - restore
                      - uid
                      - mode
                      - backupID
                      properties:
                        restore:
                          description: Name of the VolumeRestore.
                          type: string
                          maxLength: 1024
                        uid:
                          description: UID of the VolumeRestore.
                          type: string
                          maxLength: 1024
                        mode:
                          description: Its spec.standby.
                          type: string
                          enum:
                          - Auto
                          - Never
                          - AsIs
                          - Update
                        backupID:
                          description: The backup that it writes.
                          type: string
                          maxLength: 26
                          x-kubernetes-validations:
                          - message: 'must be a backup ID: 26 upper-case letters and digits, as in status.backupID
                              of a VolumeBackup'
                            rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                        stage:
                          description: Writing, Written, or Released once the VolumeRestore may keep the
                            volume.
                          type: string
                          default: Writing
                          enum:
                          - Writing
                          - Written
                          - Released
                        releaseTime:
                          description: When the volume is released to the application even if its snapshot
                            still exists.
                          type: string
                          format: date-time
                        skipsVerification:
                          description: 'True if a change of Cinder''s updated_at does not stop the handover:
                            the volume is a new clone of the snapshot, or the VolumeRestore has spec.allowUnverified.'
                          type: boolean
                    handover:
                      description: Set once a restore has taken the volume.
                      type: object
                      required:
                      - volumeID
                      properties:
                        restore:
                          description: Name of the VolumeRestore.
                          type: string
                          maxLength: 1024
                        volumeID:
                          description: ID of the volume. Once it is deleted, a new standby volume is created.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        asIs:
                          description: For internal use. True if it was taken without the bank. The other
                            volumes of its run then stay at that run.
                          type: boolean
                        releaseTime:
                          description: For internal use. Set while the volume's snapshot is being deleted.
                            The VolumeRestore waits for that, at most until this time.
                          type: string
                          format: date-time
                    hold:
                      description: Set while the volume may have the only copy of its data. Neither an
                        update nor a restore overwrites it.
                      type: object
                      required:
                      - reason
                      - message
                      properties:
                        reason:
                          description: StandbyAheadOfBank or StandbySourceReplaced.
                          type: string
                          maxLength: 1024
                        message:
                          description: Human-readable explanation.
                          type: string
                          maxLength: 1024
                        newVolumeID:
                          description: The unrelated volume that the PVC has now. To follow it, add it
                            to spec.acceptedVolumeIDs.
                          type: string
                          maxLength: 1024
                    extension:
                      description: For internal use. Set while the operator extends the volume.
                      type: object
                      required:
                      - sizeGiB
                      - lastSeenTime
                      properties:
                        sizeGiB:
                          description: The requested size.
                          type: integer
                          format: int64
                          minimum: 0
                        lastSeenTime:
                          description: When the volume was last seen unchanged or extending.
                          type: string
                          format: date-time
                    clonedFor:
                      description: For internal use. UID of the VolumeRestore for which the volume was
                        created from the snapshot.
                      type: string
                      maxLength: 1024
                    failure:
                      description: Why the volume is not created or updated.
                      type: object
                      required:
                      - reason
                      - message
                      - nextTryTime
                      properties:
                        reason:
                          description: Stable, machine-readable reason, for example QuotaTooSmall.
                          type: string
                          maxLength: 1024
                        message:
                          description: What failed, and what to do about it.
                          type: string
                          maxLength: 1024
                        nextTryTime:
                          description: When the operator tries again.
                          type: string
                          format: date-time
                    failures:
                      description: For internal use. Number of consecutive failures.
                      type: integer
                      format: int64
                      minimum: 0
                    refusal:
                      description: For internal use. The last VolumeRestore that was refused.
                      type: object
                      required:
                      - uid
                      - message
                      properties:
                        uid:
                          description: UID of the VolumeRestore.
                          type: string
                          maxLength: 1024
                        message:
                          description: Human-readable explanation.
                          type: string
                          maxLength: 1024
                    sequence:
                      description: For internal use. Numbers the leases, updates and snapshots.
                      type: integer
                      format: int64
                      minimum: 0
                    blank:
                      description: For internal use. True from the creation of the volume until it is
                        filled.
                      type: boolean
                    supportsSnapshots:
                      description: For internal use. True once the storage backend has created a snapshot
                        of the volume.
                      type: boolean
                    obsoleteVolumeIDs:
                      description: For internal use. Former standby volumes that are being deleted.
                      type: array
                      items:
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                      maxItems: 64
                maxItems: 256
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: Waiting for the operator
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: self.metadata.name.size() <= 63
          message: metadata.name must be at most 63 characters, so that it fits into labels and metrics
