{{/* Shared templates for the optional permissions and their admission policies. */}}

{{- /* Renders a binding and its admission policy, without validations. Takes the root, a name, a resource and operations. */}}
{{- define "cinderbank.policy" -}}
{{- $root := index . 0 -}}
{{- $name := printf "%s.%s" (index . 1) $root.Release.Namespace -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "cinderbank.labels" $root | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: ["Deny"]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "cinderbank.labels" $root | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: [{{ index . 2 | quote }}]
      operations: {{ slice . 3 | toJson }}
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == 'system:serviceaccount:{{ $root.Release.Namespace }}:cinderbank-operator'
{{- end }}

{{- /* Limits the permission to create and delete PersistentVolumes. Takes the root and the name of the policy. */}}
{{- define "cinderbank.volumePolicy" -}}
{{- $root := index . 0 -}}
{{ include "cinderbank.policy" (list $root (index . 1) "persistentvolumes" "CREATE" "DELETE") }}
  # Anyone who may create Pods and arbitrary PersistentVolumes can mount the files of a node through a hostPath volume.
  validations:
  - expression: object == null || (has(object.spec.csi) && object.spec.csi.driver == 'cinder.csi.openstack.org')
    message: cinderbank may create only PersistentVolumes of the Cinder CSI driver
  - expression: >-
      object == null || (object.spec.?claimRef.?namespace.orValue('') != '' && object.spec.?claimRef.?name.orValue('') != '')
    message: cinderbank may create only PersistentVolumes that are reserved for a PVC
  {{- with $root.Values.namespaces }}
  - expression: >-
      object == null || object.spec.?claimRef.?namespace.orValue('') in {{ append . $root.Release.Namespace | uniq | toJson }}
    message: cinderbank may create PersistentVolumes only for the namespaces that it serves
  {{- end }}
  - expression: oldObject == null || oldObject.metadata.name.matches('^(cinderbank-device|restored)-')
    message: cinderbank may delete only its own PersistentVolumes
{{- end }}

{{- /* Refuses a PVC that could not bind to the volume that is reserved for it. Takes the root and the name of the policy. */}}
{{- define "cinderbank.reservationGuard" -}}
{{- $root := index . 0 -}}
{{- $name := printf "%s.%s" (index . 1) $root.Release.Namespace -}}
# Kubernetes would provision an empty volume for such a PVC (docs/reference/pvcs.md).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "cinderbank.labels" $root | nindent 4 }}
spec:
  # With Fail, a missing CRD would block every PVC of the cluster.
  failurePolicy: Ignore
  paramKind:
    apiVersion: cinderbank.io/v1alpha1
    kind: VolumeRestore
  matchConstraints:
    {{- with $root.Values.namespaces }}
    namespaceSelector:
      matchExpressions:
      - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
    {{- end }}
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
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "cinderbank.labels" $root | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: ["Deny"]
  paramRef:  # the VolumeRestores in the namespace of the PVC
    selector:
      matchExpressions:
      - {key: cinderbank.io/guard, operator: NotIn, values: ["off"]}
    parameterNotFoundAction: Allow
{{- end }}

{{- /* CEL: two objects or maps are equal, apart from some keys. Takes both, and the keys. */}}
{{- define "cinderbank.sameBut" -}}
[[dyn({{ index . 0 }}), dyn({{ index . 1 }})], [dyn({{ index . 1 }}), dyn({{ index . 0 }})]].all(two,
  two[0].all(key, key in {{ slice . 2 | toJson }} || (key in two[1] && two[0][key] == two[1][key])))
{{- end }}

{{- /* Binds a ClusterRole to the operator cluster-wide. Takes the root and the role's name. */}}
{{- define "cinderbank.bindEverywhere" -}}
{{ include "cinderbank.binding" (append . "") }}
{{- end }}

{{- /* Like `bindEverywhere`, but only in the namespaces that the operator serves. */}}
{{- define "cinderbank.bindWhereServed" -}}
{{- range $number, $namespace := (index . 0).Values.namespaces | default (list "") }}
{{- if $number }}
---
{{ end }}
{{- include "cinderbank.binding" (append $ $namespace) }}
{{- end }}
{{- end }}

{{- define "cinderbank.binding" -}}
{{- $root := index . 0 -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ empty (index . 2) | ternary "ClusterRoleBinding" "RoleBinding" }}
metadata:
  name: {{ index . 1 }}:{{ $root.Release.Namespace }}
  {{- with index . 2 }}
  namespace: {{ . | quote }}
  {{- end }}
  labels: {{- include "cinderbank.labels" $root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ index . 1 }}:{{ $root.Release.Namespace }}
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ $root.Release.Namespace }}
{{- end }}
