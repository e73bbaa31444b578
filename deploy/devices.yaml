# Apply with cinderbank.yaml, so that Jobs can read and write volumes as block devices (docs/transport.md).
# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/devices.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-devices.cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: ["persistentvolumes"]
      operations: ["CREATE","DELETE"]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:cinderbank-operator$')
  # Anyone who may create Pods and arbitrary PersistentVolumes can mount the files of a node through a hostPath volume.
  validations:
  - expression: object == null || (has(object.spec.csi) && object.spec.csi.driver == 'cinder.csi.openstack.org')
    message: cinderbank may create only PersistentVolumes of the Cinder CSI driver
  - expression: >-
      object == null || (object.spec.?claimRef.?namespace.orValue('') != '' && object.spec.?claimRef.?name.orValue('') != '')
    message: cinderbank may create only PersistentVolumes that are reserved for a PVC
  - expression: oldObject == null || oldObject.metadata.name.matches('^(cinderbank-device|restored)-')
    message: cinderbank may delete only its own PersistentVolumes
---
# Source: cinderbank/templates/devices.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-devices.cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-devices.cinderbank-system
  validationActions: ["Deny"]
---
# Source: cinderbank/templates/devices.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-devices:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: [""]  # one for each volume that a Job gets; restricted by an admission policy
  resources: ["persistentvolumes"]
  verbs: ["get", "create", "delete"]
- apiGroups: [""]  # whether a node is in the zone of the volume
  resources: ["nodes"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # whether the driver runs, and on which servers
  resources: ["csinodes"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # why a volume is not attached
  resources: ["volumeattachments"]
  verbs: ["get"]
---
# Source: cinderbank/templates/devices.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-devices:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-devices:cinderbank-system
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
---
# Source: cinderbank/templates/devices.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-devices
  namespace: cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: [""]
  resources: ["persistentvolumeclaims"]
  verbs: ["get", "create", "delete"]
---
# Source: cinderbank/templates/devices.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-devices
  namespace: cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-devices
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
