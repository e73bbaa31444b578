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
    cinderbank.io/schema-hash: 4f68828a4001eda8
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
      description: Why the object is ready or not, in a word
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
      description: True if the last drills got every byte back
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
      description: Why the object is ready or not
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    schema:
      openAPIV3Schema:
        description: VolumeBackupPolicy creates VolumeBackups of the selected volumes on a schedule, and
          deletes old ones. Deleting it deletes no backup.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: 'cinderbank.io/v1alpha1: group and version of this object.'
            type: string
          kind:
            description: 'VolumeBackupPolicy: what this object is.'
            type: string
          metadata:
            type: object
          spec:
            description: When to back up which volumes, how, and which backups to keep. Every field can
              be changed at any time.
            type: object
            required:
            - schedule
            - template
            properties:
              schedule:
                description: 'Schedule in the five fields of cron: minute, hour, day of month, month,
                  day of week; or @hourly, @daily, @weekly, @monthly, @yearly. docs/policies.md explains
                  daylight saving time. A run skips a volume whose earlier backup is still running.'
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
                description: 'How late a run may start, for example after an outage of the operator or
                  the cloud. A later run is skipped and counts as missed. Unset: there is no limit.'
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
                description: Stops scheduled runs; they are not made up for later. A trigger still starts
                  a run.
                type: boolean
              trigger:
                description: Change it to any new text to start a run now. Once the VolumeBackups of that
                  run are created, status.lastTrigger has the same text (condition BackupsMade reports
                  any that were rejected). If no volume is selected, the trigger waits.
                type: string
                maxLength: 256
              selector:
                description: Selects volumes of the project. A run takes their snapshots close together,
                  before any data moves. It is required, unless the deprecated group is set.
                type: object
                properties:
                  volumeIDs:
                    description: Ids (UUIDs) of volumes in Cinder.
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
                    description: Metadata that a volume must have in Cinder, all entries.
                    type: object
                    additionalProperties:
                      type: string
                      maxLength: 255
                    maxProperties: 32
                  persistentVolumeClaims:
                    description: Volumes of bound PersistentVolumeClaims in this namespace (driver cinder.csi.openstack.org).
                      Only the first 5000 matching claims, by name, are used.
                    type: object
                    required:
                    - matchLabels
                    properties:
                      matchLabels:
                        description: Labels that a claim must have, all of them.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 63
                        maxProperties: 32
                        x-kubernetes-validations:
                        - message: set at least one label; an empty map would match no or all claims by
                            mistake
                          rule: self.size() > 0
                  servers:
                    description: All volumes that are attached to these servers. See docs/servers.md.
                    type: object
                    properties:
                      ids:
                        description: Ids (UUIDs) of servers in Nova.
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
                        description: Metadata that a server must have in Nova, all entries.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                        maxProperties: 32
                    x-kubernetes-validations:
                    - message: set at least one of ids, names and metadata
                      rule: has(self.ids) || has(self.names) || has(self.metadata)
                  exclude:
                    description: Volumes to leave out, even if other fields match them.
                    type: object
                    properties:
                      volumeIDs:
                        description: Ids (UUIDs) of volumes in Cinder.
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
                        description: Metadata that a volume must have in Cinder, all entries.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 255
                        maxProperties: 32
                      persistentVolumeClaims:
                        description: Volumes of bound PersistentVolumeClaims in this namespace (driver
                          cinder.csi.openstack.org). Only the first 5000 matching claims, by name, are
                          used.
                        type: object
                        required:
                        - matchLabels
                        properties:
                          matchLabels:
                            description: Labels that a claim must have, all of them.
                            type: object
                            additionalProperties:
                              type: string
                              maxLength: 63
                            maxProperties: 32
                            x-kubernetes-validations:
                            - message: set at least one label; an empty map would match no or all claims
                                by mistake
                              rule: self.size() > 0
                      servers:
                        description: All volumes that are attached to these servers. See docs/servers.md.
                        type: object
                        properties:
                          ids:
                            description: Ids (UUIDs) of servers in Nova.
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
                            description: Metadata that a server must have in Nova, all entries.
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
                x-kubernetes-validations:
                - message: set at least one of volumeIDs, volumeNames, metadata, persistentVolumeClaims
                    and servers
                  rule: has(self.volumeIDs) || has(self.volumeNames) || has(self.metadata) || has(self.persistentVolumeClaims)
                    || has(self.servers)
              maxVolumes:
                description: Maximum number of volumes to back up, as a protection against a selector
                  that matches far too many. Volumes that already have backups of this policy come first,
                  then the others by id. Condition Ready says how many are left out.
                type: integer
                format: int64
                default: 1000
                maximum: 10000
                minimum: 1
              template:
                description: Template for the VolumeBackups of this policy.
                type: object
                required:
                - spec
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
                    required:
                    - cloudCredentialsRef
                    - bankRef
                    properties:
                      cloudCredentialsRef:
                        description: Credentials for the OpenStack project of the volume.
                        type: object
                        required:
                        - secretName
                        - cloudName
                        properties:
                          secretName:
                            description: Name of a Secret in this namespace. Its key clouds.yaml has the
                              credentials, in the format of all OpenStack clients. For a private certificate
                              authority it also has the key cacert (PEM).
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
                              of the cluster's nodes. Set it if the volumes are in another project and
                              should be used as devices. The temporary or new volume is then moved there
                              while it is attached.
                            type: string
                            maxLength: 253
                            x-kubernetes-validations:
                            - message: must be the name of an entry below `clouds:` in clouds.yaml
                              rule: self.matches(r'^[^ ]+$')
                      bankRef:
                        description: The BackupBank that stores the backup.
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
                            - message: must be a duration from 1s to 720h (30d) in w, d, h, m and s, such
                                as 15m, 1h30m or 7d
                              rule: self.matches('^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$')
                                && [duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds() + 86400
                                * int('0' + self.find('[0-9]+d').replace('d', '')) + 604800 * int('0'
                                + self.find('[0-9]+w').replace('w', ''))].all(s, s >= 1 && s <= 2592000)
                          clone:
                            description: For Cinder to create the temporary volume of a backup.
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
                            description: For Cinder to copy the volume into the temporary image, or for
                              a restore out of it.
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
                            description: For a Job with a device to start. After that, transport Auto
                              continues through Glance.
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
                        description: How often a failed step is repeated before the phase becomes Failed.
                          Outages do not count.
                        type: integer
                        format: int64
                        default: 3
                        maximum: 100
                        minimum: 0
                      incremental:
                        description: Auto stores only what has changed since the newest usable backup
                          of the same volume that this site has in the bank, if there is one. Each backup
                          can still be restored by itself, and any can be deleted. Full stores everything
                          again.
                        type: string
                        default: Auto
                        enum:
                        - Auto
                        - Full
                      transport:
                        description: How the volume is read. Device attaches a copy of it to a Job. Raw
                          and Vdi copy it into a Glance image of that format; Vdi has only used data.
                          Glance chooses between these two. Auto uses Device, unless that is impossible;
                          status.noDevice then says why. Qcow2 is deprecated and means Glance.
                        type: string
                        default: Auto
                        enum:
                        - Auto
                        - Device
                        - Glance
                        - Raw
                        - Vdi
                        - Qcow2
                      encryptedVolumes:
                        description: What to do with a volume that Cinder encrypts. Reencrypt reads its
                          plain text from a device, and encrypts it with the bank's key. EscrowKey copies
                          the ciphertext through Glance, and stores the volume's key from the key manager
                          (Barbican) with it, encrypted with the bank's key. Both need a bank with encryption,
                          and anyone who has the bank's key can restore the volume at any site. Refuse
                          fails before anything is created.
                        type: string
                        default: Reencrypt
                        enum:
                        - Reencrypt
                        - Refuse
                        - EscrowKey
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
                        description: 'Commands that run in Pods of this namespace: in this order before
                          the snapshots, and in reverse order after them. They run once for a set. The
                          namespace and the Pods must allow it; see docs/servers.md.'
                        type: array
                        items:
                          description: Commands that run in Pods before and after the snapshots.
                          type: object
                          required:
                          - name
                          - podSelector
                          properties:
                            name:
                              description: Name of the hook, for messages.
                              type: string
                              maxLength: 63
                              x-kubernetes-validations:
                              - message: must be a name of lower-case letters, digits and -, such as shop-1
                                rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                            podSelector:
                              description: The hook runs in all running Pods with these labels at once,
                                when all can take part. There must be 1 to 16.
                              type: object
                              required:
                              - matchLabels
                              properties:
                                matchLabels:
                                  description: Labels that a Pod must have, all of them.
                                  type: object
                                  additionalProperties:
                                    type: string
                                    maxLength: 63
                                  maxProperties: 32
                                  x-kubernetes-validations:
                                  - message: set at least one label; an empty map would match all Pods
                                    rule: self.size() > 0
                            container:
                              description: The container. The Pod's annotation cinderbank.io/hook-containers
                                must list it. Defaults to the first one there.
                              type: string
                              maxLength: 63
                              x-kubernetes-validations:
                              - message: must be a name of lower-case letters, digits and -, such as shop-1
                                rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                            before:
                              description: Runs with `sh -ec` before the snapshots. Take passwords from
                                the container's environment or files.
                              type: string
                              maxLength: 2048
                              minLength: 1
                            readyLine:
                              description: For a lock that ends with its session. The snapshots begin
                                when `before` prints this line. It must keep running until its standard
                                input is closed after the snapshots, and then exit with 0.
                              type: string
                              maxLength: 255
                              x-kubernetes-validations:
                              - message: must be one line of ASCII
                                rule: self.matches(r'^[ -~]+$')
                            after:
                              description: Runs with `sh -ec` after the snapshots, also if `before` failed.
                                It is tried three times.
                              type: string
                              maxLength: 2048
                              minLength: 1
                            timeout:
                              description: Time limit for each command.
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
                              description: This long after `before` the container thaws by itself, also
                                without the operator. That counts as an error.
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
                              description: 'Fail: the backups of the set fail. Continue: they are made,
                                and their condition Consistent is False.'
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
                        - message: each hook needs a name of its own
                          rule: self.all(a, self.exists_one(b, a.name == b.name))
                      copies:
                        description: 'Deprecated: use spec.copyTo of the BackupBank. Other banks that
                          get a copy once the backup is Completed. The copies are deleted with the backup.
                          A bank that is removed from this list keeps its copy.'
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
                description: 'Which backups are kept. Unset: all good ones, and the newest 3 failed ones
                  of each volume.'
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
                    description: Keeps the newest backup of each hour, for this many hours that have one.
                      Hours, days, weeks, months and years follow spec.timeZone.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepDaily:
                    description: Keeps the newest backup of each day, for this many days that have one.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepWeekly:
                    description: Keeps the newest backup of each week, for this many weeks that have one.
                      Weeks begin on Monday.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepMonthly:
                    description: Keeps the newest backup of each month, for this many months that have
                      one.
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  keepYearly:
                    description: Keeps the newest backup of each year, for this many years that have one.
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
                    description: Always keeps this many of the newest good backups, whatever the keep
                      rules say. A backup is good if it is Completed, is present in the bank, and no check
                      has found damage.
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
                    description: 'Maximum number of VolumeBackups to delete between two runs. Failed ones
                      are deleted first, then the oldest. Unset: twice the number of volumes with backups,
                      at least 10.'
                    type: integer
                    format: int64
                    maximum: 10000
                    minimum: 0
                  dryRun:
                    description: Deletes nothing; status.retention.preview shows what would be deleted.
                    type: boolean
                  includeReplaced:
                    description: 'If true, the backups of a volume and of the restored one that has replaced
                      it are one history, which the rules thin out. Otherwise all backups of the old volume
                      stay: after a rollback they are the only copy of its later data.'
                    type: boolean
                  adopt:
                    description: 'Makes VolumeBackups of the backups in status.earlierBackups. The bank
                      does not know which of them had spec.hold. Keep: retention deletes no adopted backup,
                      so that you can hold them again. Prune: the rules apply to them. Unset: none is
                      adopted, and those that were are kept. Prune also takes over VolumeBackups that
                      were restored with their status. Neither has an effect while another cluster is
                      active under the site''s name.'
                    type: string
                    enum:
                    - Keep
                    - Prune
                  expireGoneAfter:
                    description: 'Deletes all backups of a volume once Cinder has not had it for this
                      long, for example 90d or 6mo. Held ones stay, and so do all if its claim or name
                      now has a volume that was not restored from it. Unset: they stay.'
                    type: string
                    maxLength: 30
                    x-kubernetes-validations:
                    - message: must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo
                      rule: self.matches(r'^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$')
              repeat:
                description: 'How failed backups are repeated. Unset: three times, after 10, 40 and 160
                  minutes. The volumes of a server, or all if there are hooks, are repeated together.'
                type: object
                properties:
                  limit:
                    description: Maximum number of repeats after each run; 0 for none. Each runs the hooks
                      again.
                    type: integer
                    format: int64
                    default: 3
                    maximum: 6
                    minimum: 0
                  delay:
                    description: Wait between a failure and the first repeat. Each further wait is four
                      times as long.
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
                description: 'Restore drills: regularly, a backup of each volume is restored into a scratch
                  volume, compared and deleted there. See docs/verification.md.'
                type: object
                properties:
                  interval:
                    description: Least time between the backups of a volume that are drilled. The newest
                      good backup is drilled if the last drilled one is older by this much.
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
                    description: Maximum number of drills of this policy that run at once. They use the
                      same transfer slots of the operator as backups.
                    type: integer
                    format: int64
                    default: 1
                    maximum: 100
                    minimum: 1
                  volumeType:
                    description: Volume type of the scratch volumes; an encrypted one needs devices. Defaults
                      to the type of the volume.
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
                    description: 'Deprecated: use interval, which this overrides. Number of runs from
                      one drilled backup of a volume to the next.'
                    type: integer
                    format: int64
                    maximum: 1000000
                    minimum: 1
                  successfulHistoryLimit:
                    description: 'Deprecated: without it the last drill of each volume is kept. Number
                      of passed drills to keep of each volume.'
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 1
                  failedHistoryLimit:
                    description: 'Deprecated: without it the last drill of each volume is kept. Number
                      of drills that could not run to keep of each volume; 3 if every is set.'
                    type: integer
                    format: int64
                    maximum: 100
                    minimum: 0
              restore:
                description: 'How a new PersistentVolumeClaim is filled whose dataSourceRef names this
                  policy. Unset: from the newest backup of a claim with its namespace and name, of any
                  site. See docs/kubernetes-volumes.md.'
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
                    description: Only backups that this site wrote. Defaults to any site.
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                    - message: must be a short name of lower-case letters, digits and -, such as paris-1
                      rule: self.matches(r'^[a-z0-9]([a-z0-9-]*[a-z0-9])?$')
                  asOf:
                    description: The snapshot must not be later than this. Defaults to the present time.
                    type: string
                    format: date-time
                  mappings:
                    description: Volume types and zones to use instead of those of the backed-up volume.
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
                  emptyIfNone:
                    description: Gives a claim an empty volume if the bank has no backup of it. Without
                      it such a claim stays Pending.
                    type: object
                    required:
                    - bankID
                    properties:
                      bankID:
                        description: status.bankID of the BackupBank. A wrong bucket or prefix has no
                          backups either, so no other bank proves it.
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
                description: 'Deprecated: use selector, and hooks in the template. The volumes of a Cinder
                  group, which are backed up as a set.'
                type: object
                required:
                - groupID
                properties:
                  groupID:
                    description: Id (UUID) of the group in Cinder. A run backs up the volumes that the
                      group has at that time.
                    type: string
                    maxLength: 36
                    x-kubernetes-validations:
                    - message: must be a group's UUID as shown by `openstack volume group list`
                      rule: self.matches(r'^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$')
                  consistency:
                    description: Whether the backups must be of one moment, which only hooks can achieve.
                      With Declared or Required and without hooks the backups are made, and the policy
                      is not Ready. Condition OneMoment has the result.
                    type: string
                    default: Preferred
                    enum:
                    - Preferred
                    - Declared
                    - Required
              verify:
                description: 'Deprecated: use spec.maintenance.check of the BackupBank. BankChecks of
                  the template''s banks, on a schedule.'
                type: object
                required:
                - schedule
                properties:
                  schedule:
                    description: Schedule like spec.schedule. spec.timeZone, spec.jitter and spec.suspend
                      apply to it.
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
                    description: 'For level Sample: the share of chunks that each BankCheck reads. Each
                      continues where the last one ended.'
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
                - message: samplePercent goes with level Sample, and only with it
                  rule: has(self.samplePercent) == (!has(self.level) || self.level == 'Sample')
              concurrencyPolicy:
                description: 'Deprecated: without it a run skips a volume whose earlier backup is still
                  running, as with Forbid. Allow creates another backup, and Replace also cancels the
                  earlier one; both skip a volume with 10 running backups. It has no effect with group.'
                type: string
                enum:
                - Allow
                - Forbid
                - Replace
            x-kubernetes-validations:
            - message: set exactly one of selector and group
              rule: '[has(self.selector), has(self.group)].filter(one, one).size() == 1'
          status:
            description: What the operator found and did; written by the operator only.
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
                  backups that should be deleted are deleted. BackupsMade is present, and False, only
                  if the last run could not create all its backups. Drilled is True if the last drill
                  of each volume got every byte back. BackupsSucceeded is False if the last backup of
                  a volume failed, is Stalled or is lost. Consistent, only with hooks, is True if the
                  newest good backups of all volumes are of one freeze.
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
                    description: The scheduled time of the run; for a trigger the time when it was seen.
                    type: string
                    format: date-time
                  trigger:
                    description: The spec.trigger that started it; unset for a scheduled run.
                    type: string
                    maxLength: 256
                  repeat:
                    description: True if it only repeats failed backups.
                    type: boolean
              scheduledUntil:
                description: All scheduled times up to this one were run, missed or suspended.
                type: string
                format: date-time
              observedSchedule:
                description: The schedule and time zone for which scheduledUntil holds.
                type: string
                maxLength: 256
              lastRepeatTime:
                description: When failed backups of the last run were last repeated.
                type: string
                format: date-time
              nextRepeatTime:
                description: When failed backups are repeated next.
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
                description: Some of the selected volumes, those with the oldest recovery point first.
                type: array
                items:
                  description: A volume that the policy selects.
                  type: object
                  required:
                  - volumeID
                  properties:
                    volumeID:
                      description: Id of the volume in Cinder.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the volume in Cinder.
                      type: string
                      maxLength: 255
                    recoveryPoint:
                      description: Snapshot time of its newest good backup; unset if it has none.
                      type: string
                      format: date-time
                    createdTime:
                      description: When the volume was created; only set if it has no good backup.
                      type: string
                      format: date-time
                maxItems: 20
              oldestRecoveryPoint:
                description: 'The time from which spec.rpo counts for the worst volume. For one without
                  a backup: when it, or the policy, was created.'
                type: string
                format: date-time
              lostVolumes:
                description: Some of the volumes that have dropped out of the selection and still exist.
                type: array
                items:
                  description: A volume that the policy selects.
                  type: object
                  required:
                  - volumeID
                  properties:
                    volumeID:
                      description: Id of the volume in Cinder.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    name:
                      description: Name of the volume in Cinder.
                      type: string
                      maxLength: 255
                    recoveryPoint:
                      description: Snapshot time of its newest good backup; unset if it has none.
                      type: string
                      format: date-time
                    createdTime:
                      description: When the volume was created; only set if it has no good backup.
                      type: string
                      format: date-time
                maxItems: 20
              releasedVolumeIDs:
                description: 'Volumes that have left the selection on purpose: by exclude, an edit of
                  the selector, or a restore.'
                type: array
                items:
                  type: string
                  maxLength: 64
                  pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                maxItems: 10000
              observedSelector:
                description: Digest of spec.selector without exclude, to notice an edit.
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
                    description: Number of VolumeBackups to delete; with dryRun, that would be deleted.
                    type: integer
                    format: int64
                    minimum: 0
                  preview:
                    description: 'Some of the VolumeBackups: first those to delete, the oldest first,
                      then the newest of those that are kept.'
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
                          description: When its snapshot was taken.
                          type: string
                          format: date-time
                        kept:
                          description: True if the backup is kept.
                          type: boolean
                        why:
                          description: Why it is kept or deleted; docs/policies.md explains the values.
                          type: array
                          items:
                            type: string
                            maxLength: 32
                          maxItems: 10
                    maxItems: 20
                  going:
                    description: 'Deprecated: use toDelete.'
                    type: integer
                    format: int64
                    minimum: 0
                  deletedInRun:
                    description: 'Deprecated: use status.deletedInRun.'
                    type: integer
                    format: int64
                    minimum: 0
              earlierBackups:
                description: Backups of this policy in the bank that have no VolumeBackup. Unset if there
                  is none.
                type: object
                required:
                - count
                properties:
                  count:
                    description: Number of those that this policy has made. spec.retention.adopt makes
                      VolumeBackups of them.
                    type: integer
                    format: int64
                    minimum: 0
                  volumes:
                    description: Number of volumes that they are of.
                    type: integer
                    format: int64
                    minimum: 0
                  oldestTime:
                    description: Snapshot time of the oldest one.
                    type: string
                    format: date-time
                  newestTime:
                    description: Snapshot time of the newest one.
                    type: string
                    format: date-time
                  unproven:
                    description: Number of others that may be of this policy, but do not show it. They
                      are never adopted.
                    type: integer
                    format: int64
                    minimum: 0
              goneVolumes:
                description: 'Only with spec.retention.expireGoneAfter: the volumes whose backups will
                  expire.'
                type: array
                items:
                  description: A volume with backups of this policy that Cinder does not have any more.
                  type: object
                  required:
                  - volumeID
                  - sinceTime
                  properties:
                    volumeID:
                      description: Id that the volume had in Cinder.
                      type: string
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                    sinceTime:
                      description: When Cinder first said so. spec.retention.expireGoneAfter counts from
                        here.
                      type: string
                      format: date-time
                maxItems: 2000
              unprotected:
                description: Volumes of the project that no policy of this namespace backs up. Only the
                  first policy, by name, of those with the same cloud credentials reports them.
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
                    description: Some of these volumes, sorted by id.
                    type: array
                    items:
                      description: A volume that the policy selects.
                      type: object
                      required:
                      - volumeID
                      properties:
                        volumeID:
                          description: Id of the volume in Cinder.
                          type: string
                          maxLength: 64
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                        name:
                          description: Name of the volume in Cinder.
                          type: string
                          maxLength: 255
                        recoveryPoint:
                          description: Snapshot time of its newest good backup; unset if it has none.
                          type: string
                          format: date-time
                        createdTime:
                          description: When the volume was created; only set if it has no good backup.
                          type: string
                          format: date-time
                    maxItems: 20
              drills:
                description: 'Deprecated: use condition Drilled. Numbers of the drills of spec.drill.'
                type: object
                required:
                - working
                - waiting
                properties:
                  working:
                    description: Drills that run.
                    type: integer
                    format: int64
                    minimum: 0
                  waiting:
                    description: Drills that are due and wait for their turn.
                    type: integer
                    format: int64
                    minimum: 0
                  foundDifferent:
                    description: Drills that have found a difference.
                    type: integer
                    format: int64
                    minimum: 0
              verify:
                description: 'Deprecated: use status.nextCheckTime of the BackupBank. State of the schedule
                  of spec.verify; condition Checked has the result.'
                type: object
                properties:
                  nextRunTime:
                    description: When the next BankChecks are created.
                    type: string
                    format: date-time
                  lastRunTime:
                    description: Scheduled time of the last ones.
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
                    description: The schedule and time zone for which scheduledUntil holds.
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
