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
