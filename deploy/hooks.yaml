# Allows hooks in one namespace: kubectl apply -n NAMESPACE -f deploy/hooks.yaml
# Anyone who may create a VolumeBackup or a policy there can then run commands in the containers that a Pod lists in its
# annotation cinderbank.io/hook-containers. See docs/hooks.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-hooks
rules:
- apiGroups: [""]
  resources: ["pods"]
  verbs: ["get", "list"]
- apiGroups: [""]  # an exec over WebSocket is a GET; newer API servers also ask for create
  resources: ["pods/exec"]
  verbs: ["get", "create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-hooks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-hooks
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system  # the namespace of the operator
