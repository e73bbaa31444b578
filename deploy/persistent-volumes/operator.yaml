# Rendered from deploy/chart by `make manifest`. Do not edit.
# Successor: deploy/persistent-volumes.yaml.
---
# Source: cinderbank/templates/persistent-volumes.yaml
# PersistentVolumes belong to no namespace, so no Role can grant these.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-persistent-volumes
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: [""]  # get: which Cinder volume a claim has; create, delete: those of our restores
  resources: ["persistentvolumes"]
  verbs: ["get", "create", "delete"]
- apiGroups: [""]  # whether the driver's nodes know the zone of a new volume
  resources: ["nodes"]
  verbs: ["list"]
---
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-persistent-volumes
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-persistent-volumes
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
