# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/watch-claims.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-watch-claims
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: [""]  # new PVCs that name a policy; without this permission, the operator lists them every two minutes
  resources: ["persistentvolumeclaims"]
  verbs: ["watch"]
- apiGroups: [""]  # which PVCs share a Pod, once for each run; without this permission, they are backed up ungrouped
  resources: ["pods"]
  verbs: ["list"]
---
# Source: cinderbank/templates/watch-claims.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-watch-claims
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-watch-claims
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
