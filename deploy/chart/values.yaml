# All values of the chart. Unknown values are rejected (values.schema.json).

# For use as a subchart, with `condition: cinderbank.enabled` in the parent chart. `global` is accepted and ignored.
enabled: true

image:
  repository: localhost/cinderbank   # the name from `make image`; set it to a repository that your cluster can pull from
  tag: ""                            # TAG, sha256:... or TAG@sha256:...; defaults to the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []                    # names of Secrets

# One replica is the leader, and the others are on standby. If the leader's node fails, one of them takes over within 15
# seconds.
replicas: 1                          # 0 pauses all work, except Jobs that are already running

# The namespaces that the operator serves. If empty, it serves all. With a list, it gets no permissions in other
# namespaces.
namespaces: []

# Environment variables of the operator (docs/reference/settings.md), for example:
#   CINDERBANK_MAX_CONCURRENT_TRANSFERS: 4
settings: {}

operator:
  resources:
    # There is no CPU limit, because it would only slow down transfers.
    requests: {cpu: 200m, memory: 384Mi}
    limits: {memory: 1280Mi}
  placement: {}                      # nodeSelector, tolerations, affinity, priorityClassName
  podLabels: {}                      # any labels except app.kubernetes.io/name and app.kubernetes.io/component
  podAnnotations: {}

# The Pods of the Kubernetes Jobs that run transfers, checks and garbage collection.
jobs:
  resources:
    # If it makes a Job faster, it uses its memory request or 400 MiB, whichever is more (docs/sizing.md).
    requests: {cpu: 200m, memory: 256Mi}
    limits: {memory: 512Mi}
  placement: {}                      # as above
  podLabels: {}                      # also added to the Job objects
  # Unless they are set here, cluster-autoscaler.kubernetes.io/safe-to-evict is "false" and karpenter.sh/do-not-disrupt is "true".
  podAnnotations: {}

# Grants the RBAC permissions to back up and restore PVCs (docs/kubernetes-volumes.md). Requires Kubernetes 1.30 for the
# admission policy that restricts them.
persistentVolumes: false

# Grants the RBAC permissions for rollbacks, which replace the volume of a PVC and delete its Pods (docs/rollback.md).
# Requires persistentVolumes. docs/security.md describes what this allows users to do.
replaceClaims: false

# Grants the RBAC permissions for ClusterBackupBanks, which protect the PVCs of all namespaces (docs/cluster-bank.md).
# Requires persistentVolumes, and cannot be combined with `namespaces`.
clusterBanks: false

# Allows hooks in all served namespaces (docs/hooks.md). The operator's ServiceAccount may then run commands in every Pod
# there, including kube-system unless `namespaces` is set. To allow single namespaces, apply deploy/hooks.yaml instead.
hooks: false

# Jobs read and write volumes as block devices, through the Cinder CSI driver: docs/transport.md.
# It needs CINDERBANK_CSI_AUTH_URLS in `settings`, and Kubernetes 1.30.
devices:
  enabled: false
  group: 6                           # the group that owns the nodes' disks: stat -c %g /dev/vda

# Jobs access volumes directly in Ceph, and backups read only what has changed (docs/ceph.md). A Ceph key reaches the
# volumes of every project, so read docs/security.md first.
ceph:
  clusters: []
  # - name: main
  #   authURL: https://keystone.example.org/v3   # the Keystone of the cloud whose volumes are in this cluster
  #   namespaces: [team-a]           # the namespaces that may use the cluster
  #   secretName: ceph-main          # in the operator's namespace: ceph.conf, read.keyring, optionally write.keyring and cacert
  #   pools: [volumes]               # Cinder's pools; this is the default
  #   allowHTTP: false               # true trusts a Keystone and a Cinder without TLS

# S3 access through an assumed role instead of a Secret (spec.s3.webIdentity, docs/credentials.md). If any role is set,
# the Pods get a ServiceAccount token for the STS.
webIdentity:
  roles: {}                          # allowed roles per namespace: {team-a: ["arn:aws:iam::123456789012:role/team-a"]}
  stsEndpoints: []                   # where the token may be sent; the first is the default
  audience: sts.amazonaws.com        # the token's audience; must not be one that the Kubernetes API accepts

# Installs the CRDs and the ClusterRoles for users. Set it to false for a second operator in the same cluster.
# Uninstalling the chart keeps the CRDs and all custom resources.
crds: true

# `helm uninstall` warns while backups or restores run, or a ClusterBackupBank exists.
# It needs Kubernetes 1.30, for a ValidatingAdmissionPolicy.
uninstallWarning: true

# Name of a ConfigMap in the operator's namespace whose key `ca-bundle.crt` contains the CA certificates (PEM) to trust.
# They replace the CA certificates of the image.
caBundleConfigMap: ""

proxy:
  url: ""                            # http://proxy.example.org:3128
  except: []                         # hosts, domains (.example.org) and networks that bypass the proxy

# Restricts egress of the operator and its Jobs. Link-local addresses and the networks in `deny` are blocked, except for
# DNS and the networks in `allow`.
networkPolicy:
  enabled: false
  deny: []                           # networks such as 10.0.0.0/8 and fd00::/8
  allow: []                          # exceptions, such as the API server's address: 10.0.0.10/32
  allowCeph: []                      # Ceph's public networks, if `deny` covers them; only Ceph's ports are opened

# Creates a ServiceMonitor, and a PrometheusRule with the alerts of docs/alerts.md. Requires the Prometheus Operator.
monitoring:
  enabled: false
  labels: {}                         # labels that your Prometheus selects, such as release: prometheus
  dashboard: false                   # a ConfigMap for Grafana's sidecar; needs no Prometheus Operator
