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
