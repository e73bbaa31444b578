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
    cinderbank.io/schema-hash: 56b43d2ddae3acfd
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
      description: Why the object is ready or not, in a word
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Site
      type: string
      description: Site that writes with this object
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
    - name: Stored
      type: string
      description: Size of these backups in the bank
      jsonPath: .status.counts.stored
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
      description: The S3 store
      jsonPath: .spec.s3.endpoint
      priority: 1
    - name: Prefix
      type: string
      description: Folder in the bucket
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
      description: It shows the bank as it was then, read-only
      jsonPath: .spec.at
      priority: 1
    - name: Bank-ID
      type: string
      description: Id of the bank
      jsonPath: .status.bankID
      priority: 1
    - name: Message
      type: string
      description: Why the object is ready or not
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: 'BackupBank is a place where backups are stored: a bucket of an S3 store, or a folder
          in it. Deleting the object deletes nothing in the bucket.'
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'BackupBank: what this object is.'
            type: string
          metadata:
            type: object
          spec:
            description: The bucket, and the site that writes to it with this object.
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
                    description: URL of the S3 store without the bucket, for example https://s3.example.org:9000.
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
                    description: Folder in the bucket for this bank, for example backups/team-a. Cannot
                      be changed.
                    type: string
                    maxLength: 256
                    x-kubernetes-validations:
                    - message: must be a path such as backups/team-a, without // and without . or .. as
                        a part
                      rule: self.matches(r'^/?([^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.\.[^/\x00-\x1f\x7f]+)(/([^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]*|\.\.[^/\x00-\x1f\x7f]+))*/?$')
                  region:
                    description: Region of the bucket, for example eu-west-1. Detected if not set.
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
                    description: 'Instead of credentialsSecretRef: temporary credentials of a role, which
                      the operator gets and renews itself.'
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
                        description: 'URL of the Security Token Service, one of those that the administrator
                          allows. Unset: the first of them.'
                        type: string
                        maxLength: 512
                        x-kubernetes-validations:
                        - message: must be a URL, such as https://sts.amazonaws.com
                          rule: self.matches(r'^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$')
                  caSecretRef:
                    description: CA certificates that the store's certificate is checked with, if it is
                      not from a public CA.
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
                    description: 'Do not verify the store''s TLS certificate. For tests only: anyone on
                      the network path can then read and change the data.'
                    type: boolean
                  addressing:
                    description: 'Position of the bucket in URLs: Path (https://store/bucket/key), Virtual
                      (https://bucket.store/key), or Auto, which is right for most stores.'
                    type: string
                    default: Auto
                    enum:
                    - Auto
                    - Path
                    - Virtual
                  serverSideEncryption:
                    description: 'Asks the store to encrypt each object that is written. Unset: as the
                      bucket is configured.'
                    type: object
                    required:
                    - algorithm
                    properties:
                      algorithm:
                        description: AES256 for keys of the store, aws:kms or aws:kms:dsse for a key in
                          its key management.
                        type: string
                        enum:
                        - AES256
                        - aws:kms
                        - aws:kms:dsse
                      keyID:
                        description: 'Id, alias or ARN of that key. Unset: the default key of the store.'
                        type: string
                        maxLength: 2048
                        minLength: 1
                    x-kubernetes-validations:
                    - message: keyID needs the algorithm aws:kms or aws:kms:dsse
                      rule: '!has(self.keyID) || self.algorithm != ''AES256'''
                  storageClass:
                    description: Storage class of new chunks, for example STANDARD_IA. It must be one
                      that is read at once, not an archive. Other objects are small and keep the default
                      class.
                    type: string
                    maxLength: 64
                    minLength: 1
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
                description: ReadWrite, or ReadOnly to only restore from the bank of another site; the
                  S3 credentials then need no write permission. Can be changed.
                type: string
                default: ReadWrite
                enum:
                - ReadWrite
                - ReadOnly
              encryption:
                description: 'Encrypts new backups with AES-256-GCM. Can be added later, but not removed.
                  Unset: backups are stored unencrypted.'
                type: object
                required:
                - keySecretRef
                properties:
                  keySecretRef:
                    description: 'Secret with the keys that open the bank. Each entry is one key: 32 random
                      bytes, or their base64 (`cinderbank bank key generate` creates one). Any of the
                      keys opens all backups. Store a copy of one outside of the cluster: without a key
                      the backups are lost.'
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
                description: Size in MiB of the chunks that a volume is split into (1, 2, 4, 8 or 16).
                  With small chunks more unchanged data is found; large ones need fewer requests. Applies
                  to new backups.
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
                description: 'Stores only the changed blocks of a chunk. Unset: on in a bank that was
                  created with patches, as all new ones are. Upgrade every site of an older bank before
                  you set it: versions before 0.3.0 cannot read such backups. Applies to new backups.'
                type: boolean
              limits:
                description: Limits for the transfers of this bank. A change applies to new transfers.
                type: object
                properties:
                  concurrentTransfers:
                    description: 'Maximum number of transfers of this bank that run at once. The limit
                      of the operator (CINDERBANK_MAX_CONCURRENT_TRANSFERS) holds as well. Unset: only
                      that limit holds.'
                    type: integer
                    format: int64
                    maximum: 1000
                    minimum: 1
                  bandwidthMiBPerSecond:
                    description: 'Maximum bandwidth between this operator and the bank in MiB per second,
                      in each direction, for all transfers together. Each transfer gets an equal share:
                      this value divided by concurrentTransfers, or by the limit of the operator, even
                      while fewer transfers run. A value with which a transfer could never end is rejected
                      (LimitsTooLow). Unset: no limit.'
                    type: integer
                    format: int64
                    maximum: 1048576
                    minimum: 1
                  concurrentRequests:
                    description: 'Maximum number of requests that each transfer, check or collection has
                      in flight to this bank. Unset: about 6 for a store nearby, and for a distant one
                      as many as fit into the memory of a Job, about 40. SlowDown lowers both.'
                    type: integer
                    format: int64
                    maximum: 1000
                    minimum: 1
              validation:
                description: 'Regular validation: tests whether the bank can be used.'
                type: object
                default:
                  interval: 5m
                properties:
                  interval:
                    description: Time between two validations, for example 5m. A ReadWrite bank is validated
                      at least every 6 hours, which shows other clusters that its backups have an owner.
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
                description: 'RecoveryPoints: which backups of the bank are mirrored as objects.'
                type: object
                default:
                  interval: 10m
                  maxEntries: 1000
                  suspend: false
                properties:
                  interval:
                    description: Time between two syncs with the bank, for example 10m. Completed VolumeBackups
                      are compared with the bank as often, whatever the other fields here say.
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
                    description: Maximum number of RecoveryPoints, apart from those of everyVolume. The
                      newest backups that match the selector get one. With 0 there are none at all.
                    type: integer
                    format: int64
                    default: 1000
                    maximum: 10000
                    minimum: 0
                  everyVolume:
                    description: The newest readable backup of each volume, for up to 10000 volumes, gets
                      a RecoveryPoint even beyond maxEntries. `cinderbank restore --all` needs that. Defaults
                      to true, unless maxEntries was changed. It has no effect with selector.tags.
                    type: boolean
                  selector:
                    description: 'Selects the backups that get a RecoveryPoint. Unset: all backups.'
                    type: object
                    properties:
                      sites:
                        description: 'Only backups of these sites. Empty: of all sites.'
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
                        description: 'Only backups of these volumes, by their ids in Cinder. Empty: of
                          all volumes.'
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
                        description: Only backups that have all of these tags (VolumeBackup.spec.tags).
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
                        description: Only backups that started within this time, for example 168h. Older
                          ones are not even listed, which makes the sync of a large bank cheap.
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
                description: Frees space in the bank and checks it. Never runs if accessMode is ReadOnly.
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
                    description: Time between two collections, for example 24h.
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
                    description: A collection that would delete a larger share of all chunks, in percent,
                      deletes nothing and reports an error.
                    type: integer
                    format: int64
                    default: 50
                    maximum: 100
                    minimum: 1
                  check:
                    description: 'BankChecks of the whole bank. The first one is created one interval
                      after the BackupBank. The newest 3 are kept.     '
                    type: object
                    default:
                      interval: 168h
                      level: Existence
                    properties:
                      interval:
                        description: Time between two BankChecks, for example 168h.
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
                        description: 'Level of the BankChecks: Manifest, Existence, Sample or Full. Sample
                          and Full read stored data, which some stores charge for.'
                        type: string
                        default: Existence
                        enum:
                        - Manifest
                        - Existence
                        - Sample
                        - Full
                      samplePercent:
                        description: 'For level Sample: the share of chunks that each BankCheck reads,
                          in percent. Each BankCheck continues where the last one ended, so 100/samplePercent
                          BankChecks read everything.'
                        type: integer
                        format: int64
                        maximum: 100
                        minimum: 1
                    x-kubernetes-validations:
                    - message: samplePercent goes with level Sample, and only with it
                      rule: has(self.samplePercent) == (has(self.level) && self.level == 'Sample')
                  suspend:
                    description: Stops collections and checks. If several ReadWrite BackupBanks use the
                      same bank, one of them with maintenance is enough; more do no harm.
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
                description: 'Locks each new backup and copy in this bank, so that not even these S3 keys
                  can destroy it. Can be changed; existing locks stay. Unset: nothing is locked.'
                type: object
                required:
                - mode
                - days
                properties:
                  mode:
                    description: 'Compliance: nobody can end a lock, not even the owner of the store.
                      Governance: whoever has the right s3:BypassGovernanceRetention can, and on MinIO
                      whoever may set a lock.'
                    type: string
                    enum:
                    - Compliance
                    - Governance
                  days:
                    description: Each backup can be restored for at least this many days after it was
                      made. Its objects are locked, and paid for, up to 11 days longer.
                    type: integer
                    format: int64
                    maximum: 3650
                    minimum: 1
              at:
                description: Opens a bucket with versions as it was at this time, for example 2026-03-01T04:00:00Z,
                  to restore after its objects were deleted or overwritten. `cinderbank bank history`
                  finds the time. The bank is then ReadOnly, whatever accessMode says.
                type: string
                format: date-time
            x-kubernetes-validations:
            - fieldPath: .site
              message: site cannot be changed; create a new BackupBank instead
              rule: self.site == oldSelf.site
            - fieldPath: .encryption
              message: encryption can be added and its keys changed, but not removed; create a new BackupBank
                with another prefix for unencrypted backups
              rule: '!has(oldSelf.encryption) || has(self.encryption)'
            - fieldPath: .at
              message: at can be changed, but not added or removed; create another BackupBank for the
                same bucket
              rule: has(oldSelf.at) == has(self.at)
            - message: a BackupBank with at only restores; `cinderbank bank copy --at` copies
              rule: '!has(self.at) || !has(self.copyTo)'
          status:
            description: What the operator found in the bank; written by the operator only.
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
                  description: One statement about the object. `kubectl wait` and GitOps tools read it.
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: 'What the condition is about: Ready, Reconciling, Stalled and others.'
                      type: string
                      maxLength: 316
                    status:
                      description: True, False or Unknown.
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: One stable CamelCase word that says why. A script may compare it.
                      type: string
                      maxLength: 1024
                      minLength: 1
                    message:
                      description: An explanation for people, with what to do. The wording may change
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
                description: Id of the bank, which is stored in the bucket. If the bucket suddenly has
                  another id, the operator stops using it, so that two banks are never mixed.
                type: string
                maxLength: 64
              writerID:
                description: 'Id by which other clusters know this one in the bank: the uid of the namespace
                  kube-system, or that of this BackupBank if the operator may not read it.'
                type: string
                maxLength: 64
              concurrentWriters:
                description: Other clusters that have written as spec.site while this BackupBank did.
                  Each is listed until 30 days after its last write. Until then it may own backups, so
                  only those that this namespace has made are deleted.
                type: array
                items:
                  type: string
                  maxLength: 64
                maxItems: 16
              formatVersion:
                description: Version of the bank's format, for example 1.
                type: integer
                format: int64
                minimum: 0
              patches:
                description: True if new backups store only the changed blocks of a chunk; see spec.patches.
                type: boolean
              counts:
                description: Contents of the bank, of all sites.
                type: object
                required:
                - backups
                properties:
                  backups:
                    description: Number of backups; 100000 stands for that many or more.
                    type: integer
                    format: int64
                    minimum: 0
                  storedBytes:
                    description: Bytes that these backups have added to the bank. Chunks of a deleted
                      backup that later backups still use are not counted. In a bank with many backups
                      it takes several validations until this is known.
                    type: integer
                    format: int64
                    minimum: 0
                  stored:
                    description: storedBytes in a readable form, for example 1.2 TiB.
                    type: string
                    maxLength: 32
                  newestBackupID:
                    description: Id of the newest backup.
                    type: string
                    maxLength: 26
                  newestSnapshotTime:
                    description: Snapshot time of the newest backup.
                    type: string
                    format: date-time
              siteCounts:
                description: Contents of the bank that belong to spec.site.
                type: object
                required:
                - backups
                properties:
                  backups:
                    description: Number of backups; 100000 stands for that many or more.
                    type: integer
                    format: int64
                    minimum: 0
                  storedBytes:
                    description: Bytes that these backups have added to the bank. Chunks of a deleted
                      backup that later backups still use are not counted. In a bank with many backups
                      it takes several validations until this is known.
                    type: integer
                    format: int64
                    minimum: 0
                  stored:
                    description: storedBytes in a readable form, for example 1.2 TiB.
                    type: string
                    maxLength: 32
                  newestBackupID:
                    description: Id of the newest backup.
                    type: string
                    maxLength: 26
                  newestSnapshotTime:
                    description: Snapshot time of the newest backup.
                    type: string
                    format: date-time
              capabilities:
                description: Features of the S3 store, as tested.
                type: object
                required:
                - conditionalPut
                properties:
                  readAfterWrite:
                    description: True if an object can be read as soon as it is written. Required.
                    type: boolean
                    default: true
                  listAfterWrite:
                    description: True if an object is listed as soon as it is written. Required.
                    type: boolean
                    default: true
                  deleteVisible:
                    description: True if an object is gone as soon as it is deleted. Required.
                    type: boolean
                    default: true
                  conditionalPut:
                    description: True if the store can refuse to overwrite an object (If-None-Match),
                      also when several clients write at once. The bank is safe without it.
                    type: boolean
                  rangeReads:
                    description: 'Deprecated, without a successor: the bank does not need reads of a part
                      of an object, so they are not tested.'
                    type: boolean
              encryption:
                description: Encryption of the bank, and the keys that open it.
                type: object
                required:
                - encrypted
                - keyIDs
                properties:
                  encrypted:
                    description: True if new backups are encrypted.
                    type: boolean
                  keyIDs:
                    description: Ids of the keys that open the bank; `cinderbank bank key ls` lists them,
                      too.
                    type: array
                    items:
                      type: string
                      maxLength: 16
                    maxItems: 64
                  newestDataKeyID:
                    description: Id of the data key that encrypts new backups, as found by the last validation.
                      Older data keys are never used for new backups again, even if objects in the bucket
                      are changed or deleted.
                    type: string
                    maxLength: 32
                    pattern: ^[0-9a-f]{32}$
                  removedKeyIDs:
                    description: Ids of keys that were in the Secret when they were removed from the bank.
                      They are never used again, whatever the bucket contains.
                    type: array
                    items:
                      type: string
                      maxLength: 16
                    maxItems: 64
              lastValidationTime:
                description: When the bank was last validated.
                type: string
                format: date-time
              maintenance:
                description: Result of the last collection, which frees space in the bank.
                type: object
                properties:
                  lastRunTime:
                    description: When the last collection ended.
                    type: string
                    format: date-time
                  freedObjects:
                    description: Number of objects that it deleted.
                    type: integer
                    format: int64
                    minimum: 0
                  freedBytes:
                    description: Size of these objects in bytes. The store may free the space later.
                    type: integer
                    format: int64
                    minimum: 0
                  refusedDeletes:
                    description: Number of objects that the store refused to delete (because of an object
                      lock or a policy); the next collection tries again.
                    type: integer
                    format: int64
                    minimum: 0
                  complete:
                    description: False if there is more to free; the next collection continues.
                    type: boolean
                    default: true
                  keptVolumes:
                    description: Number of volumes for which nothing was freed, because something that
                      may need their chunks is lost or cannot be read. The next collection tries again.
                    type: integer
                    format: int64
                    minimum: 0
                  keptMessage:
                    description: The reason for the first of these volumes, with the command that helps.
                    type: string
                    maxLength: 1024
                  refusedReason:
                    description: Why the collection failed and deleted nothing; unset if it ran.
                    type: string
                    maxLength: 64
                  refusedMessage:
                    description: The same in words, with the way out.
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
                    description: The metadata.generation whose spec.catalog the last sync used.
                    type: integer
                    format: int64
                    minimum: 0
                  lastSyncTime:
                    description: When a sync was last completed.
                    type: string
                    format: date-time
                  lastTryTime:
                    description: When a sync was last tried, successfully or not.
                    type: string
                    format: date-time
                  backups:
                    description: Number of backups in the bank that match the selector.
                    type: integer
                    format: int64
                    minimum: 0
                  recoveryPoints:
                    description: Number of these backups that have a RecoveryPoint.
                    type: integer
                    format: int64
                    minimum: 0
                  leftOut:
                    description: Number of these backups without a RecoveryPoint because of maxEntries.
                    type: integer
                    format: int64
                    minimum: 0
                  volumes:
                    description: Number of volumes that these backups are of, counted up to 20000.
                    type: integer
                    format: int64
                    minimum: 0
                  volumesLeftOut:
                    description: Number of these volumes without a RecoveryPoint. 0 means that the catalogue
                      shows every volume.
                    type: integer
                    format: int64
                    minimum: 0
                  pending:
                    description: Number of RecoveryPoints that are still to be created or deleted; the
                      sync continues.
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
                  foreignKeys:
                    description: 'Deprecated, without a successor: keys among the seals that are not seals
                      are ignored, and not counted.'
                    type: integer
                    format: int64
                    minimum: 0
                  reason:
                    description: Why the last sync failed; unset if it succeeded.
                    type: string
                    maxLength: 64
                  message:
                    description: The same in words, with the way out.
                    type: string
                    maxLength: 1024
                  observedRequest:
                    description: The annotation cinderbank.io/sync-request when the last sync began; empty
                      if there was none. A new value of the annotation starts a sync at once.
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
                    description: Id of the oldest backup without a copy; unset if every backup has one.
                    type: string
                    maxLength: 26
                    x-kubernetes-validations:
                    - message: 'must be a backup id: 26 upper-case letters and digits, as in status.backupID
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
                  reason:
                    description: Why the last copy failed or why no copy can be made; unset after a success.
                    type: string
                    maxLength: 64
                  message:
                    description: The same in words, with the way out.
                    type: string
                    maxLength: 1024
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
