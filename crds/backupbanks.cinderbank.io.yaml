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
