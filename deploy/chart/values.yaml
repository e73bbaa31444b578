# Every value of the chart. One that is not here is refused (values.schema.json).

# Where this is a part of another chart: for `condition: cinderbank.enabled` there. `global` is accepted, and not read.
enabled: true

image:
  repository: localhost/cinderbank   # as `make image` names it; the chart of a release names the release's
  tag: ""                            # also sha256:..., or TAG@sha256:...; empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []                    # names of Secrets

# One operator works; the others stand by, and one of them takes over within 15 seconds when its node is lost.
replicas: 1                          # 0 pauses all work, except Jobs that already run

# Where the operator works. Empty: in all namespaces. With a list it has no rights in any other one.
namespaces: []

# Settings of the operator, as in docs/reference/settings.md:
#   CINDERBANK_MAX_CONCURRENT_TRANSFERS: 4
settings: {}

operator:
  resources:
    # No limit of CPU: it would only slow transfers down.
    requests: {cpu: 200m, memory: 384Mi}
    limits: {memory: 1280Mi}
  placement: {}                      # nodeSelector, tolerations, affinity, priorityClassName
  podLabels: {}                      # any but app.kubernetes.io/name and app.kubernetes.io/component
  podAnnotations: {}

# The Pods of transfers, checks and collections, where they run as Kubernetes Jobs.
jobs:
  resources:
    # A Job takes up to 400 MiB with a distant store: request that much then (docs/sizing.md).
    requests: {cpu: 200m, memory: 256Mi}
    limits: {memory: 512Mi}
  placement: {}                      # as above
  podLabels: {}                      # the Jobs get them, too
  # Unless they are set here, cluster-autoscaler.kubernetes.io/safe-to-evict is "false" and karpenter.sh/do-not-disrupt is "true".
  podAnnotations: {}

# Rights for backups and restores of PersistentVolumeClaims: docs/kubernetes-volumes.md.
# It needs Kubernetes 1.30, for the admission policy that limits them.
persistentVolumes: false

# Rights to replace the volume of a claim that is in use, and to delete its Pods for that: docs/rollback.md.
# It needs persistentVolumes. docs/security.md says what users can then do.
replaceClaims: false

# Jobs read and write volumes as block devices, through the Cinder CSI driver: docs/transport.md.
# It needs CINDERBANK_CSI_AUTH_URLS in `settings`, and Kubernetes 1.30.
devices:
  enabled: false
  group: 6                           # the group that owns the nodes' disks: stat -c %g /dev/vda

# BackupBanks without a Secret (spec.s3.webIdentity): docs/credentials.md. With any role, the Pods get a token for the STS.
webIdentity:
  roles: {}                          # what each namespace may assume: {team-a: ["arn:aws:iam::123456789012:role/team-a"]}
  stsEndpoints: []                   # where the token may be sent; the first is the default
  audience: sts.amazonaws.com        # of the token; never one that the Kubernetes API accepts

# CustomResourceDefinitions, and the roles of users. False for a second operator in a cluster.
# Uninstalling the chart leaves the CustomResourceDefinitions, and so all objects.
crds: true

# `helm uninstall` warns while backups or restores run. It needs Kubernetes 1.30, for a ValidatingAdmissionPolicy.
uninstallWarning: true

# A ConfigMap in the operator's namespace. Its key `ca-bundle.crt` has the certificate authorities (PEM) to trust.
# They replace those of the image.
caBundleConfigMap: ""

proxy:
  url: ""                            # http://proxy.example.org:3128
  except: []                         # hosts, domains (.example.org) and networks that are reached without it

# Egress of the operator and of its jobs: DNS, `allow`, and all addresses but link-local ones and `deny`.
networkPolicy:
  enabled: false
  deny: []                           # networks such as 10.0.0.0/8 and fd00::/8
  allow: []                          # parts of them, such as the API server's address: 10.0.0.10/32

# Needs the Prometheus Operator: a ServiceMonitor, and a PrometheusRule with the alerts of docs/alerts.md.
monitoring:
  enabled: false
  labels: {}                         # by which your Prometheus selects them, such as release: prometheus
  dashboard: false                   # a ConfigMap for Grafana's sidecar; needs no Prometheus Operator
