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
