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
