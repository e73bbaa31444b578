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
