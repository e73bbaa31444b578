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
    cinderbank.io/schema-hash: 66f9f89be79507f6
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
      description: Why the object is ready or not, in a word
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
      description: 'Result of a drill: True if all bytes are those of the backup'
      jsonPath: .status.conditions[?(@.type=="Verified")].status
    - name: Claim
      type: string
      description: The claim that gets the new volume
      jsonPath: .status.persistentVolumeClaim.name
      priority: 1
    - name: Snapshot-Time
      type: date
      description: Time of the snapshot
      jsonPath: .status.snapshotTime
    - name: Age
      type: date
      description: Age of this object
      jsonPath: .metadata.creationTimestamp
    - name: Transport
      type: string
      description: Device, Raw or Qcow2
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
      description: Why the object is ready or not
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
            description: 'VolumeRestore: what this object is.'
            type: string
          metadata:
            type: object
          spec:
            description: What to restore, and its new properties. Only onDelete and cancel can be changed
              later.
            type: object
            required:
            - source
            - cloudCredentialsRef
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
                    description: A backup in a bank, by its id or by criteria. It needs no VolumeBackup.
                    type: object
                    required:
                    - bankRef
                    properties:
                      bankRef:
                        description: The BackupBank to read from. It may be ReadOnly.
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
                        description: 'Id of the backup: 26 letters and digits, as in status.backupID of
                          its VolumeBackup.'
                        type: string
                        maxLength: 26
                        x-kubernetes-validations:
                        - message: 'must be a backup id: 26 upper-case letters and digits, as in status.backupID
                            of a VolumeBackup'
                          rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                      site:
                        description: Site that wrote the backup. Needed only if several sites have a backup
                          with this id.
                        type: string
                        maxLength: 63
                        x-kubernetes-validations:
                        - message: must be a short name of lower-case letters, digits and -, such as paris-1
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                      selector:
                        description: Criteria for the backup, instead of its id. They are evaluated once;
                          status.resolved shows the result.
                        type: object
                        properties:
                          volumeID:
                            description: Id of the volume at the site that wrote the backup.
                            type: string
                            maxLength: 36
                            x-kubernetes-validations:
                            - message: must be a volume's UUID as shown by `openstack volume list`; for
                                a name use volumeName
                              rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                          volumeName:
                            description: Name that the volume had in its newest backup not later than
                              asOf. The name is followed to a restored volume that has replaced it. If
                              other volumes match, too, the restore fails.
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
                              backup of that claim, also across restores.
                            type: object
                            additionalProperties:
                              type: string
                              maxLength: 255
                            maxProperties: 32
                            x-kubernetes-validations:
                            - message: a tag's name must have 1 to 63 characters
                              rule: self.all(key, key.size() >= 1 && key.size() <= 63)
                          asOf:
                            description: The snapshot must not be later than this, for example 2026-11-22T12:00:00Z.
                              Defaults to the present time.
                            type: string
                            format: date-time
                          requireVerified:
                            description: Only select a backup whose index is valid and whose chunks all
                              exist, which is checked first. By default only backups that a check found
                              damaged are excluded.
                            type: boolean
                        x-kubernetes-validations:
                        - message: set at least one of volumeID, volumeName, backupName and tags
                          rule: has(self.volumeID) || has(self.volumeName) || has(self.backupName) ||
                            (has(self.tags) && self.tags.size() > 0)
                        - message: set volumeID or volumeName, not both
                          rule: '!has(self.volumeID) || !has(self.volumeName)'
                      warnings:
                        description: 'With backupID: the warnings of the plan that chose this backup.
                          `cinderbank restore` sets them, and status.resolved repeats them. They change
                          nothing else.'
                        type: array
                        items:
                          description: A warning. It does not stop the restore.
                          type: object
                          required:
                          - reason
                          - message
                          properties:
                            reason:
                              description: One stable CamelCase word, for example VolumeTypeSubstituted.
                              type: string
                              maxLength: 1024
                            message:
                              description: What the warning is about, and what to do.
                              type: string
                              maxLength: 32768
                        maxItems: 16
                      emptyIfNone:
                        description: Creates an empty volume if the bank has no backup of the target claim.
                          It needs a claim that exists, and the mode Reserve. Without it the restore fails
                          if no backup matches.
                        type: object
                        required:
                        - bankID
                        properties:
                          bankID:
                            description: status.bankID of the BackupBank. A wrong bucket or prefix has
                              no backups either, so no other bank proves it.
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
                    description: A RecoveryPoint in this namespace. The catalogue of a BackupBank creates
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
                    description: A Completed VolumeRestore in this namespace that has replaced the volume
                      of the target claim. The claim gets the kept volume back; no backup is read. It
                      needs the mode Replace.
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
                description: Credentials for the OpenStack project that gets the new volume.
                type: object
                required:
                - secretName
                - cloudName
                properties:
                  secretName:
                    description: Name of a Secret in this namespace. Its key clouds.yaml has the credentials,
                      in the format of all OpenStack clients. For a private certificate authority it also
                      has the key cacert (PEM).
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
                      cluster's nodes. Set it if the volumes are in another project and should be used
                      as devices. The temporary or new volume is then moved there while it is attached.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of an entry below `clouds:` in clouds.yaml
                      rule: self.matches(r'^[^ ]+$')
              target:
                description: Properties of the new volume.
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
                    description: Volume type at this site, for example ssd. Defaults to the type that
                      spec.mappings gives for the backed-up volume's type, then to the type with the same
                      name, then to the cloud's default type, with a warning in status.placement.warnings.
                    type: string
                    maxLength: 255
                    minLength: 1
                  availabilityZone:
                    description: Availability zone at this site, for example nova. Defaults like volumeType.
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
                    description: A PersistentVolumeClaim in this namespace that gets the new volume, through
                      a PersistentVolume of the Cinder CSI driver. See docs/kubernetes-volumes.md.
                    type: object
                    required:
                    - name
                    properties:
                      name:
                        description: Name of the PersistentVolumeClaim in this namespace. It is created
                          if it does not exist. An existing claim is used if it is not bound yet and its
                          fields match.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a Kubernetes object in this namespace, such as
                            openstack
                          rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$')
                      storageClassName:
                        description: StorageClass of the claim and its PersistentVolume; empty for none.
                          The class provisions nothing here. Defaults to the class of the existing claim,
                          then of the backed-up claim, then to none.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations:
                        - message: must be the name of a StorageClass, or empty for none
                          rule: self.matches(r'^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$')
                      accessModes:
                        description: Access modes of the claim. Defaults like storageClassName, and finally
                          to ReadWriteOnce.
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
                        description: Filesystem or Block. Defaults like storageClassName, and finally
                          to Filesystem.
                        type: string
                        enum:
                        - Filesystem
                        - Block
                      fsType:
                        description: 'File system in the volume, for example xfs. The driver mounts the
                          volume with this type. Defaults to that of the backed-up claim, then to the
                          driver''s default. If the driver does not recognise the volume''s content, it
                          formats the volume at the first mount: for raw data set volumeMode to Block.'
                        type: string
                        enum:
                        - ext2
                        - ext3
                        - ext4
                        - xfs
                        - btrfs
                      reclaimPolicy:
                        description: 'What happens to the Cinder volume when the claim is deleted: Retain
                          keeps it, Delete deletes it. Inherit takes the policy of the replaced volume,
                          else that of the StorageClass, else Retain.'
                        type: string
                        default: Retain
                        enum:
                        - Delete
                        - Retain
                        - Inherit
                      mode:
                        description: Create (the default) creates the claim. Reserve only reserves the
                          volume for a claim of this name, and waits until one is bound to it. Replace
                          restores while the claim is in use, then deletes the claim and its Pods, and
                          creates the claim again; the old volume is kept. See docs/rollback.md.
                        type: string
                        enum:
                        - Create
                        - Reserve
                        - Replace
                      oldVolume:
                        description: 'With Replace: the PersistentVolume that the claim has now; empty
                          if it has none. The restore fails if it has another, so a manifest that is applied
                          again replaces nothing.'
                        type: string
                        maxLength: 253
                      set:
                        description: 'With Replace: the restores whose claims are swapped together.'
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
                    - message: 'the mode Replace, and no other, needs oldVolume: the column VOLUME of
                        `kubectl get pvc`'
                      rule: (has(self.mode) && self.mode == 'Replace') == has(self.oldVolume)
                    - message: set needs the mode Replace
                      rule: (has(self.mode) && self.mode == 'Replace') || !has(self.set)
              mappings:
                description: Names to use instead of those of the backed-up volume. spec.target takes
                  precedence.
                type: object
                properties:
                  volumeType:
                    description: 'Old volume type to new one, for example ssd: nvme.'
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
                    description: 'Old availability zone to new one, for example az1: nova.'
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
                    description: 'Old StorageClass of the claim to new one, for example fast: premium.'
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
                description: Create nothing. Check everything, write a plan into status.plan, and end
                  as Completed with the reason DryRun, or as Failed with the reason that the restore would
                  fail with.
                type: boolean
              drill:
                description: 'Run a restore drill: restore into a scratch volume, read it back, compare
                  it with the backup byte by byte, and delete it. The condition Verified shows the result.
                  In spec.target only volumeType and availabilityZone may be set. See docs/verification.md.'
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
                description: 'How the volume is written. Device attaches it to a Job. Raw and Qcow2 create
                  it from a Glance image of that format; Qcow2 has only used data. Glance chooses between
                  these two. Auto uses Device, unless that is impossible; status.noDevice then says why.
                  A backup whose content looks like a disk image (other than LUKS) needs Device, or Qcow2
                  and a back end such as Ceph: docs/transport.md.'
                type: string
                default: Auto
                enum:
                - Auto
                - Device
                - Glance
                - Raw
                - Qcow2
              salvage:
                description: 'Restore as much as possible of a damaged backup: missing data is replaced
                  by zeros, and status.lost lists it. By default the restore of a damaged backup fails,
                  and no volume is created.'
                type: boolean
              cancel:
                description: Set to true to stop the run and to clean up; its phase then becomes Canceled.
                  It cannot be set back to false, and has no effect once the phase is final.
                type: boolean
              timeouts:
                description: Time limits of the steps.
                type: object
                default:
                  snapshot: 10m
                  clone: 1h
                  image: 6h
                  noProgress: 15m
                  attach: 5m
                properties:
                  snapshot:
                    description: For Cinder to take the snapshot.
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
                    description: For Cinder to create the temporary volume of a backup.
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
                    description: For Cinder to copy the volume into the temporary image, or for a restore
                      out of it.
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
                    description: For a Job with a device to start. After that, transport Auto continues
                      through Glance.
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
                description: How often a failed step is repeated before the phase becomes Failed. Outages
                  do not count.
                type: integer
                format: int64
                default: 3
                maximum: 100
                minimum: 0
            x-kubernetes-validations:
            - fieldPath: .source
              message: source cannot be changed; create a new VolumeRestore instead
              rule: self.source == oldSelf.source
            - fieldPath: .cloudCredentialsRef
              message: cloudCredentialsRef cannot be changed; create a new VolumeRestore instead
              rule: self.cloudCredentialsRef == oldSelf.cloudCredentialsRef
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
                description: Phase of the run. A backup goes through Pending, Snapshotting, Cloning, Imaging,
                  Transferring, Committing and CleaningUp. A restore goes through Pending, Transferring,
                  CreatingVolume and CleaningUp; a drill also through Imaging and Comparing. With a device
                  there is no Imaging, and CreatingVolume comes before Transferring. Queued means that
                  it waits for a free transfer slot. Both end in Completed, Failed or Canceled. After
                  that the phase only changes to Deleting.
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
                description: Ready (True when Completed), Reconciling (True while the operator works on
                  it), Stalled (True when someone has to act), Accepted, Banked, CleanedUp.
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
              progress:
                description: How far the transfer is.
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
                    description: Share of the volume that is done. 100 only if all of it is.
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
                    description: Bytes of the volume that are done.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesStored:
                    description: Bytes written into the bank, after compression. 0 for a restore.
                    type: integer
                    format: int64
                    minimum: 0
                  bytesReused:
                    description: Bytes that an earlier backup had already stored.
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
                description: 'Id of the backup in the bank: 26 letters and digits that sort by time. For
                  a VolumeBackup it is chosen before anything is created; with the name of the site it
                  identifies the backup at every other site. For a VolumeRestore it is the backup that
                  is restored.'
                type: string
                maxLength: 26
                x-kubernetes-validations:
                - message: 'must be a backup id: 26 upper-case letters and digits, as in status.backupID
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
                description: 'The OpenStack project in which the temporary resources are: its id, region
                  and Keystone.'
                type: string
                maxLength: 1024
              cloud:
                description: Cloud, project and region, for people. The wording may change in any release.
                type: string
                maxLength: 1024
              nodesProject:
                description: The project of the cluster's nodes, if a volume is moved there to be attached.
                type: string
                maxLength: 1024
              source:
                description: The backed-up volume, as it was at that time.
                type: object
                required:
                - volumeID
                - sizeGiB
                properties:
                  volumeID:
                    description: Id of the volume in Cinder.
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
                    description: Description of the volume.
                    type: string
                    maxLength: 32768
                  volumeType:
                    description: Volume type, for example ssd.
                    type: string
                    maxLength: 1024
                  availabilityZone:
                    description: Availability zone, for example nova.
                    type: string
                    maxLength: 1024
                  bootable:
                    description: True if a server can boot from the volume.
                    type: boolean
                  encrypted:
                    description: True if Cinder encrypts the volume.
                    type: boolean
                  encryption:
                    description: How the volume is encrypted. For a restore it is set only if the key
                      is stored in the bank with the backup.
                    type: object
                    required:
                    - provider
                    properties:
                      provider:
                        description: For example luks.
                        type: string
                        maxLength: 1024
                      cipher:
                        description: For example aes-xts-plain64.
                        type: string
                        maxLength: 1024
                      keySizeBits:
                        description: For example 256.
                        type: integer
                        format: int64
                        maximum: 1048576
                        minimum: 0
                      controlLocation:
                        description: 'Where the volume is decrypted. front-end: on the server''s host.'
                        type: string
                        maxLength: 1024
                      keyID:
                        description: Id of the key in the key manager of the volume's own site.
                        type: string
                        maxLength: 64
                        pattern: ^[A-Za-z0-9-]*$
                  status:
                    description: Cinder's status of the volume at that time, for example in-use.
                    type: string
                    maxLength: 1024
                  snapshotID:
                    description: Id of the snapshot that the volume was created from, if any.
                    type: string
                    maxLength: 64
                    pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                  createdTime:
                    description: When the volume was created.
                    type: string
                    format: date-time
                  metadata:
                    description: Metadata of the volume. It is stored in the backup.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  imageMetadata:
                    description: Properties of the image that the volume was created from. They are needed
                      to boot from it.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 65536
                    maxProperties: 1024
                  serverIDs:
                    description: Ids of the servers that the volume was attached to.
                    type: array
                    items:
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    maxItems: 4096
              persistentVolumeClaim:
                description: 'The PersistentVolumeClaim and its PersistentVolume. For a backup: the claim
                  that has the source. For a restore: the claim that gets the new volume.'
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
                    description: Its StorageClass; empty for none.
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                    - message: must be the name of a StorageClass, or empty for none
                      rule: self.matches(r'^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$')
                  accessModes:
                    description: Its access modes.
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
                    description: Filesystem or Block.
                    type: string
                    default: Filesystem
                    enum:
                    - Filesystem
                    - Block
                  fsType:
                    description: File system that the PersistentVolume names, if any. `unknown` if the
                      operator may not read it.
                    type: string
                    maxLength: 32
                  metadata:
                    description: The labels and annotations that a backup stores, or that a restore gives
                      to a claim that it creates.
                    type: object
                    properties:
                      labels:
                        description: The labels of the claim, without those that belong to its cluster.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 65536
                        maxProperties: 1024
                      annotations:
                        description: The annotations.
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
                    description: 'Only in a restore: what created the backed-up PVC. See docs/databases.md.'
                    type: object
                    properties:
                      kind:
                        description: Manifest (a StatefulSet or a deployment tool), Controller, Pod (an
                          ephemeral volume) or Unknown.
                        type: string
                        default: Unknown
                        enum:
                        - Manifest
                        - Pod
                        - Controller
                        - Unknown
                      evidence:
                        description: The owner, field manager or label that shows it.
                        type: string
                        maxLength: 512
                      guessed:
                        description: True if the evidence is weak.
                        type: boolean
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
                description: 'Device, or the image format in which the data goes through Glance: as in
                  spec.transport, or as Auto chose.'
                type: string
                enum:
                - Device
                - Raw
                - Qcow2
                - Vdi
              noDevice:
                description: Why the volume is not used as a device, although spec.transport allows that.
                type: object
                required:
                - reason
                - message
                properties:
                  reason:
                    description: One stable CamelCase word, for example DriverMissing.
                    type: string
                    maxLength: 1024
                  message:
                    description: What is missing, and what to do about it.
                    type: string
                    maxLength: 32768
              transportReason:
                description: Why this transport was chosen, in one stable CamelCase word, for example
                  MostlyEmpty.
                type: string
                maxLength: 64
              startTime:
                description: When the work began.
                type: string
                format: date-time
              completionTime:
                description: When the run ended as Completed, Failed or Canceled.
                type: string
                format: date-time
              outcome:
                description: How the run ends.
                type: object
                required:
                - phase
                - reason
                - message
                - time
                properties:
                  phase:
                    description: Completed, Failed or Canceled.
                    type: string
                    enum:
                    - Completed
                    - Failed
                    - Canceled
                  reason:
                    description: One stable CamelCase word that says why.
                    type: string
                    maxLength: 1024
                  message:
                    description: An explanation for people.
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
                    description: One stable CamelCase word, for example QuotaExceeded.
                    type: string
                    maxLength: 1024
                  message:
                    description: What failed, and what to do about it.
                    type: string
                    maxLength: 32768
                  requestID:
                    description: OpenStack's request id (req-...), which the logs of the cloud contain.
                    type: string
                    maxLength: 1024
                  time:
                    description: When the error occurred.
                    type: string
                    format: date-time
                  retryable:
                    description: True if the operator retries by itself.
                    type: boolean
              failures:
                description: Number of failures in a row. The operator waits longer after each of them.
                  spec.retryLimit does not limit these, but the tries in intents.
                type: integer
                format: int64
                minimum: 0
              nextTryTime:
                description: When the operator retries after a failure.
                type: string
                format: date-time
              delay:
                description: What has held the run up since its last progress, and for how long.
                type: object
                required:
                - state
                - time
                properties:
                  state:
                    description: 'Unobserved: cloud, bank or cluster cannot be read. Failing: a step or
                      a transfer fails. Waiting: for a Pod, a claim or a resource. Queued: others come
                      first. Working: the cause is gone, but the run is no further than before.'
                    type: string
                    enum:
                    - Unobserved
                    - Failing
                    - Waiting
                    - Queued
                    - Working
                  reason:
                    description: The latest cause in one stable CamelCase word, for example PodNotStarted.
                    type: string
                    maxLength: 1024
                  message:
                    description: The latest cause, for people.
                    type: string
                    maxLength: 32768
                  time:
                    description: The seconds are counted up to this time.
                    type: string
                    format: date-time
                  needsPerson:
                    description: True if the cause stays until someone corrects it.
                    type: boolean
                  heldSeconds:
                    description: How long the run was held up, by all causes together.
                    type: integer
                    format: int64
                    minimum: 0
                  pausedSeconds:
                    description: How long it has been Working, or Queued at the same position.
                    type: integer
                    format: int64
                    minimum: 0
                  workedSeconds:
                    description: How long it had worked before. The more work would be lost, the longer
                      the run waits.
                    type: integer
                    format: int64
                    minimum: 0
              furthestBytes:
                description: The most bytes that any attempt of the present transfer has processed. Only
                  more than this counts as progress.
                type: integer
                format: int64
                minimum: 0
              transferAttempt:
                description: How many transfers were started.
                type: integer
                format: int64
                minimum: 0
              temporaries:
                description: Temporary resources that currently exist because of this object. Empty after
                  the clean-up.
                type: array
                items:
                  description: A temporary resource that currently exists because of this object.
                  type: object
                  required:
                  - kind
                  - id
                  properties:
                    kind:
                      description: snapshot, volume, image, persistentvolume or persistentvolumeclaim.
                      type: string
                      maxLength: 1024
                    id:
                      description: Its id in Cinder or Glance, or its uid in Kubernetes.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the resource.
                      type: string
                      maxLength: 1024
                maxItems: 64
              intents:
                description: Actions that the operator has begun. For its own use.
                type: array
                items:
                  description: An action that the operator began. After a lost answer it uses this to
                    find the result.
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
                      description: How often the action was started because its earlier result failed
                        or disappeared. Tries before a change of transport do not count.
                      type: integer
                      format: int64
                      default: 1
                      minimum: 0
                    resourceID:
                      description: Id of the result, if it is known.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9._-]*$
                    seen:
                      description: True once the result was confirmed, so that it cannot appear late.
                      type: boolean
                maxItems: 32
              volumeID:
                description: Id of the new volume in Cinder. Use the volume only once the phase is Completed.
                type: string
                maxLength: 64
                pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
              imageProven:
                description: Id of the temporary image that was verified to contain the backup's data.
                type: string
                maxLength: 64
                pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
              requiredEncryption:
                description: How the new volume must be encrypted, if the backup has the plain text of
                  an encrypted volume.
                type: string
                maxLength: 1024
              lost:
                description: Data that is missing in the bank and was replaced by zeros. Only with spec.salvage.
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
                    description: Bytes in all ranges.
                    type: integer
                    format: int64
                    minimum: 0
                  lostBytes:
                    description: 'Deprecated: use bytes.'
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
                description: The backup that spec.source names. It is determined once, before anything
                  is created.
                type: object
                required:
                - backupID
                - bank
                - site
                - snapshotTime
                - reason
                properties:
                  backupID:
                    description: Id of the backup.
                    type: string
                    maxLength: 26
                    x-kubernetes-validations:
                    - message: 'must be a backup id: 26 upper-case letters and digits, as in status.backupID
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
                    description: Site that wrote the backup.
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                    - message: must be a short name of lower-case letters, digits and -, such as paris-1
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                  snapshotTime:
                    description: Time of the snapshot.
                    type: string
                    format: date-time
                  reason:
                    description: NewestThatFits if a selector was used, otherwise Named.
                    type: string
                    maxLength: 1024
                  message:
                    description: What was searched.
                    type: string
                    maxLength: 32768
                  warnings:
                    description: Newer backups that were passed over, each with its reason, and other
                      volumes that may have been meant.
                    type: array
                    items:
                      description: A warning. It does not stop the restore.
                      type: object
                      required:
                      - reason
                      - message
                      properties:
                        reason:
                          description: One stable CamelCase word, for example VolumeTypeSubstituted.
                          type: string
                          maxLength: 1024
                        message:
                          description: What the warning is about, and what to do.
                          type: string
                          maxLength: 32768
                    maxItems: 16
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
                    description: Why this type. Requested in spec.target, Mapped by spec.mappings, SameName
                      as before, what the Claim needs, or the cloud's Default.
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
                    description: Why this zone. Requested in spec.target, Mapped by spec.mappings, SameName
                      as before, what the Claim needs, or the cloud's Default.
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
                          description: One stable CamelCase word, for example VolumeTypeSubstituted.
                          type: string
                          maxLength: 1024
                        message:
                          description: What the warning is about, and what to do.
                          type: string
                          maxLength: 32768
                    maxItems: 16
              plan:
                description: What a restore would do. Only with spec.dryRun.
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
                    description: 'Bytes to transfer from the bank: only used data, or everything with
                      Raw.'
                    type: integer
                    format: int64
                    minimum: 0
                  quotaLeft:
                    description: Quota that the project has left. Unset if the cloud does not report it.
                    type: object
                    properties:
                      volumes:
                        description: Number of volumes.
                        type: integer
                        format: int64
                        minimum: 0
                      volumeGiB:
                        description: GiB of volumes.
                        type: integer
                        format: int64
                        minimum: 0
                  chunks:
                    description: Whether the data of the backup exists.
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
                          description: One stable CamelCase word, for example VolumeTypeSubstituted.
                          type: string
                          maxLength: 1024
                        message:
                          description: What the warning is about, and what to do.
                          type: string
                          maxLength: 32768
                    maxItems: 16
                  run:
                    description: 'The run that made the backup: POLICY/TIME, set/NAME or batch/ID. Unset
                      if the backup was made alone.'
                    type: string
                    maxLength: 128
                  backupID:
                    description: 'Deprecated: use status.backupID.'
                    type: string
                    maxLength: 26
                    x-kubernetes-validations:
                    - message: 'must be a backup id: 26 upper-case letters and digits, as in status.backupID
                        of a VolumeBackup'
                      rule: self.matches(r'^[0-9A-HJKMNP-TV-Z]{26}$')
                  transport:
                    description: 'Deprecated: use status.transport. Unset with a device.'
                    type: string
                    enum:
                    - Raw
                    - Qcow2
                  volumeType:
                    description: 'Deprecated: use status.placement.volumeType.'
                    type: string
                    maxLength: 1024
                  availabilityZone:
                    description: 'Deprecated: use status.placement.availabilityZone.'
                    type: string
                    maxLength: 1024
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
                    description: Bytes in all ranges.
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
                description: How far the claim is on its way to the new volume. Only with the modes Reserve
                  and Replace.
                type: object
                required:
                - stage
                - time
                properties:
                  stage:
                    description: 'Reserved: the new volume is whole, and waits for the claim. Only with
                      the mode Replace follow Committed (so are all of the set, and the checks have passed),
                      Closed (no new Pod can use the old claim) and Stopped (none uses it).'
                    type: string
                    enum:
                    - Reserved
                    - Committed
                    - Closed
                    - Stopped
                  time:
                    description: When this stage began.
                    type: string
                    format: date-time
                  oldVolume:
                    description: The PersistentVolume that the claim had. It is kept, with the reclaim
                      policy Retain.
                    type: string
                    maxLength: 253
                  oldVolumeID:
                    description: Id of its volume in Cinder.
                    type: string
                    maxLength: 64
                  claimUID:
                    description: Uid of the old claim.
                    type: string
                    maxLength: 64
                  claimFields:
                    description: Owners, size and data source of the old claim, as JSON. The new claim
                      gets them.
                    type: string
                    maxLength: 8192
                  statefulSet:
                    description: The StatefulSet whose Pod used the old claim, until it was told that
                      the new claim is bound.
                    type: string
                    maxLength: 253
                  restartsPods:
                    description: True if a Pod used the old PVC, and its controller is expected to create
                      it again.
                    type: boolean
                  decision:
                    description: 'Bound: the PVC has the new volume, and waits for its set. Confirmed:
                      the set keeps its new volumes, and cannot be canceled. Withdrawing and Withdrawn:
                      the set makes sure that no Pod has started on a new volume. Reverting: none has,
                      and the PVC gets its old volume back.'
                    type: string
                    enum:
                    - Bound
                    - Confirmed
                    - Withdrawing
                    - Withdrawn
                    - Reverting
                  cause:
                    description: Why the swap began to withdraw.
                    type: string
                    maxLength: 1500
                  lastProgressTime:
                    description: When the swap last made progress.
                    type: string
                    format: date-time
              sizeGiB:
                description: Size of the new volume in GiB, if its claim needs more than spec.target.sizeGiB
                  or the backup give.
                type: integer
                format: int64
                minimum: 0
              empty:
                description: True if the bank has no backup of the claim, so that it gets an empty volume,
                  as emptyIfNone asks.
                type: boolean
              drill:
                description: 'Deprecated: use status.transport, status.different and condition Verified.
                  Unset with a device.'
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
                    description: Why this format was chosen, if it is that of status.transport.
                    type: string
                    maxLength: 128
                  compared:
                    description: True if the whole volume was compared.
                    type: boolean
                  different:
                    description: Where it differs from the backup.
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
                        description: Bytes in all ranges.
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
                              description: Its first byte, counted from 0.
                              type: integer
                              format: int64
                              minimum: 0
                            lastByte:
                              description: Its last byte.
                              type: integer
                              format: int64
                              minimum: 0
                        maxItems: 100
              manifestDigest:
                description: 'Deprecated: use status.manifestDigest of the VolumeBackup. Never set.'
                type: string
                maxLength: 128
                pattern: ^[a-z0-9]+:[0-9a-f]+$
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
