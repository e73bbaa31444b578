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
