# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-persistent-volumes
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
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-persistent-volumes
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-persistent-volumes
  validationActions: ["Deny"]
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
- apiGroups: [""]  # get: find the Cinder volume of a PVC; create, delete: restored volumes
  resources: ["persistentvolumes"]
  verbs: ["get", "create", "delete"]
- apiGroups: [""]  # whether the driver's nodes know the zone of a new volume
  resources: ["nodes"]
  verbs: ["list"]
- apiGroups: ["storage.k8s.io"]  # what the driver would give a new volume: type, secrets, mount options, reclaim policy
  resources: ["storageclasses"]
  verbs: ["get"]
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
