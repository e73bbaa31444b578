# Apply with cinderbank.yaml, for backups and restores of PersistentVolumeClaims (docs/kubernetes-volumes.md).
# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-persistent-volumes.cinderbank-system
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
# Kubernetes would provision an empty volume for such a PVC (docs/reference/pvcs.md).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-reservation-guard.cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  # With Fail, a missing CRD would block every PVC of the cluster.
  failurePolicy: Ignore
  paramKind:
    apiVersion: cinderbank.io/v1alpha1
    kind: VolumeRestore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: ["persistentvolumeclaims"]
      operations: ["CREATE"]
  matchConditions:
  - name: is-reserved  # no volume is provisioned for a PVC that names one
    expression: >-
      params.?status.?persistentVolumeClaim.?name.orValue('') == object.metadata.name
      && params.spec.target.persistentVolumeClaim.?mode.orValue('') == 'Reserve'
      && !params.spec.?dryRun.orValue(false) && !has(params.status.outcome) && object.spec.?volumeName.orValue('') == ''
  variables:
  - name: reserved
    expression: params.status.persistentVolumeClaim
  - name: capacityGiB  # the planned size, until the volume is reserved
    expression: >-
      params.status.?swap.?capacityGiB.orValue(params.status.?sizeGiB.orValue(params.spec.target.?sizeGiB.orValue(
      (params.status.?sizeBytes.orValue(0) + 1073741823) / 1073741824)))
  - name: requestedGiB
    expression: >-
      int((quantity(string(dyn(object.spec).resources.requests.storage)).asApproximateFloat() + 1073741823.0) / 1073741824.0)
  - name: restore
    expression: "'restore/' + params.metadata.name + ' -n ' + request.namespace"
  validations:
  - expression: variables.capacityGiB > 0
    messageExpression: >-
      'the restored volume of this PVC is being extended. Try again, or see `cinderbank describe ' + variables.restore + '`'
    reason: Forbidden
  - expression: variables.requestedGiB <= variables.capacityGiB
    messageExpression: >-
      'this PVC would get an empty volume, because its restored one has only ' + string(variables.capacityGiB)
      + ' GiB. Run `cinderbank extend ' + variables.restore + ' --size-gib ' + string(variables.requestedGiB) + '`, and try again'
    reason: Forbidden
  - expression: >-
      object.spec.?volumeMode.orValue('Filesystem') == variables.reserved.?volumeMode.orValue('Filesystem')
      && object.spec.accessModes.all(mode, mode in variables.reserved.accessModes)
    messageExpression: >-
      'this PVC would get an empty volume, because its restored one has the volumeMode '
      + variables.reserved.?volumeMode.orValue('Filesystem') + ' and the accessModes ' + variables.reserved.accessModes.join(', ')
      + '. Request those in its manifest'
    reason: Forbidden
  - expression: object.spec.?volumeAttributesClassName.orValue('') == ''
    message: >-
      this PVC would get an empty volume, because its restored one has no volumeAttributesClassName. Set that field once the
      PVC is bound
    reason: Forbidden
---
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-persistent-volumes.cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-persistent-volumes.cinderbank-system
  validationActions: ["Deny"]
---
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-reservation-guard.cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-reservation-guard.cinderbank-system
  validationActions: ["Deny"]
  paramRef:  # the VolumeRestores in the namespace of the PVC
    selector:
      matchExpressions:
      - {key: cinderbank.io/guard, operator: NotIn, values: ["off"]}
    parameterNotFoundAction: Allow
---
# Source: cinderbank/templates/persistent-volumes.yaml
# PersistentVolumes belong to no namespace, so no Role can grant these.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-persistent-volumes:cinderbank-system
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
# Source: cinderbank/templates/watch-claims.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-watch-claims:cinderbank-system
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
# Source: cinderbank/templates/persistent-volumes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-persistent-volumes:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-persistent-volumes:cinderbank-system
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
---
# Source: cinderbank/templates/watch-claims.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-watch-claims:cinderbank-system
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-watch-claims:cinderbank-system
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
