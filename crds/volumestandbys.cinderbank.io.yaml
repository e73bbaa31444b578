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
