# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-replace-volumes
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
      operations: ["UPDATE"]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:cinderbank-operator$')
  # Whoever may change any PersistentVolume can give it to another namespace, or have its data deleted.
  variables:
  - name: annotations
    expression: object.metadata.?annotations.orValue({})
  - name: oldAnnotations
    expression: oldObject.metadata.?annotations.orValue({})
  - name: phase
    expression: oldObject.?status.?phase.orValue('')
  - name: isUnchanged  # as in the dry run that tests this permission
    expression: object.spec == oldObject.spec && variables.annotations == variables.oldAnnotations
  validations:
  - expression: >-
      variables.isUnchanged || has(oldObject.spec.cinder)
      || oldObject.spec.?csi.?driver.orValue('') == 'cinder.csi.openstack.org'
    message: cinderbank may change only PersistentVolumes of Cinder
    reason: Forbidden
  - expression: >-
      [[dyn(object.metadata), dyn(oldObject.metadata)], [dyn(oldObject.metadata), dyn(object.metadata)]].all(two,
        two[0].all(key, key in ["annotations","managedFields"] || (key in two[1] && two[0][key] == two[1][key])))
      &&
      [[dyn(variables.annotations), dyn(variables.oldAnnotations)], [dyn(variables.oldAnnotations), dyn(variables.annotations)]].all(two,
        two[0].all(key, key in ["cinderbank.io/kept-by","cinderbank.io/reclaim-policy"] || (key in two[1] && two[0][key] == two[1][key])))
      &&
      [[dyn(object.spec), dyn(oldObject.spec)], [dyn(oldObject.spec), dyn(object.spec)]].all(two,
        two[0].all(key, key in ["persistentVolumeReclaimPolicy","claimRef"] || (key in two[1] && two[0][key] == two[1][key])))
    message: cinderbank may change only the reclaim policy, the claimRef and its own annotations of a PersistentVolume
    reason: Forbidden
  - expression: >-
      object.spec.persistentVolumeReclaimPolicy == oldObject.spec.persistentVolumeReclaimPolicy
      || object.spec.persistentVolumeReclaimPolicy == 'Retain'
      || (variables.phase == 'Bound' && 'cinderbank.io/reclaim-policy' in variables.oldAnnotations
      && object.spec.persistentVolumeReclaimPolicy == variables.oldAnnotations['cinderbank.io/reclaim-policy'])
    message: cinderbank may set the reclaim policy only to Retain, or that of a Bound PersistentVolume back to what it was
    reason: Forbidden
  - expression: >-
      !has(oldObject.spec.claimRef) ? !has(object.spec.claimRef) : has(object.spec.claimRef) && (
      object.spec.claimRef == oldObject.spec.claimRef
      || (variables.phase == 'Released' && 'cinderbank.io/kept-by' in variables.oldAnnotations
      && !has(object.spec.claimRef.uid) && !has(object.spec.claimRef.resourceVersion)
      &&
      [[dyn(object.spec.claimRef), dyn(oldObject.spec.claimRef)], [dyn(oldObject.spec.claimRef), dyn(object.spec.claimRef)]].all(two,
        two[0].all(key, key in ["uid","resourceVersion"] || (key in two[1] && two[0][key] == two[1][key]))))
      || (!has(oldObject.spec.claimRef.uid) && 'cinderbank.io/kept-by' in variables.oldAnnotations
      && object.spec.persistentVolumeReclaimPolicy == 'Retain'
      &&
      [[dyn(object.spec.claimRef), dyn(oldObject.spec.claimRef)], [dyn(oldObject.spec.claimRef), dyn(object.spec.claimRef)]].all(two,
        two[0].all(key, key in ["uid"] || (key in two[1] && two[0][key] == two[1][key])))))
    message: >-
      cinderbank may only free a Released PersistentVolume that it has retained, for a PVC of the same namespace and name, or
      revert that change
    reason: Forbidden
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-replace-claims
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: ["persistentvolumeclaims"]
      operations: ["UPDATE"]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:cinderbank-operator$')
  validations:
  - expression: >-
      object.spec == oldObject.spec
      &&
      [[dyn(object.metadata), dyn(oldObject.metadata)], [dyn(oldObject.metadata), dyn(object.metadata)]].all(two,
        two[0].all(key, key in ["finalizers","managedFields"] || (key in two[1] && two[0][key] == two[1][key])))
      && object.metadata.?finalizers.orValue([]).filter(each, each != 'cinderbank.io/swap')
      == oldObject.metadata.?finalizers.orValue([]).filter(each, each != 'cinderbank.io/swap')
    message: cinderbank may change only its own finalizer of a PersistentVolumeClaim
    reason: Forbidden
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-replace-pods
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: ["pods"]
      operations: ["DELETE"]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:cinderbank-operator$')
  validations:
  # Its own namespace has the Pods of its Jobs.
  - expression: >-
      request.namespace == request.userInfo.username.split(':')[2]
      || oldObject.spec.?volumes.orValue([]).exists(each, has(each.persistentVolumeClaim))
    message: cinderbank may delete only Pods that use a PersistentVolumeClaim
    reason: Forbidden
---
# Source: cinderbank/templates/swap-guard.yaml
# While a VolumeRestore replaces the volume of a PVC, only that restore may create the PVC (docs/rollback.md).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-swap-guard
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  # With Fail, a missing CRD would block every PVC of the cluster. The operator tests the policy before it deletes a PVC.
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
  - name: is-being-replaced
    expression: >-
      params.?status.?persistentVolumeClaim.?name.orValue('') == object.metadata.name
      && params.spec.target.persistentVolumeClaim.?mode.orValue('') == 'Replace'
      && !params.spec.?dryRun.orValue(false) && !has(params.status.outcome)
  validations:
  - expression: object.metadata.?labels[?'cinderbank.io/restore-uid'].orValue('') == dyn(params.metadata).uid
    messageExpression: >-
      'VolumeRestore ' + params.metadata.name + ' is replacing the volume of this PVC, and will create it. To lift this guard: kubectl -n '
      + request.namespace + ' label volumerestore ' + params.metadata.name + ' cinderbank.io/guard=off'
    reason: Forbidden
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-replace-volumes
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-replace-volumes
  validationActions: ["Deny"]
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-replace-claims
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-replace-claims
  validationActions: ["Deny"]
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-replace-pods
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-replace-pods
  validationActions: ["Deny"]
---
# Source: cinderbank/templates/swap-guard.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-swap-guard
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  policyName: cinderbank-swap-guard
  validationActions: ["Deny"]
  paramRef:  # the VolumeRestores in the namespace of the PVC
    selector:
      matchExpressions:
      - {key: cinderbank.io/guard, operator: NotIn, values: ["off"]}
    parameterNotFoundAction: Allow
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-replace-volumes
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: [""]  # retain the old volume of a PVC, and rebind it; restricted by an admission policy
  resources: ["persistentvolumes"]
  verbs: ["patch"]
---
# Source: cinderbank/templates/replace-volumes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-replace-volumes
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-replace-volumes
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
---
# Source: cinderbank/templates/replace-claims.yaml
# Admission policies restrict these permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-replace-claims
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
rules:
- apiGroups: [""]  # set the finalizer that holds the old PVC until no PVC of the set is in use
  resources: ["persistentvolumeclaims"]
  verbs: ["patch"]
- apiGroups: [""]  # restart the Pods that use the old PVC
  resources: ["pods"]
  verbs: ["list", "delete"]
- apiGroups: [""]  # whether the new PVC would be admitted once the old one is gone
  resources: ["resourcequotas"]
  verbs: ["list"]
- apiGroups: ["apps"]  # whether their volumeClaimTemplates fit the new volume
  resources: ["statefulsets"]
  verbs: ["list"]
- apiGroups: ["apps"]  # ends the back-off of a StatefulSet that could not create Pods on the old PVCs
  resources: ["statefulsets/status"]
  verbs: ["patch"]
---
# Source: cinderbank/templates/replace-claims.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-replace-claims
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-replace-claims
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: cinderbank-system
