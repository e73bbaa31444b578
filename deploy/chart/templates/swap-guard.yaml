{{- if .Values.replaceClaims }}
# While a VolumeRestore replaces the volume of a PVC, only that restore may create the PVC (docs/rollback.md).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-swap-guard.{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  # With Fail, a missing CRD would block every PVC of the cluster. The operator tests the policy before it deletes a PVC.
  failurePolicy: Ignore
  paramKind:
    apiVersion: cinderbank.io/v1alpha1
    kind: VolumeRestore
  matchConstraints:
    {{- with .Values.namespaces }}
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
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-swap-guard.{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  policyName: cinderbank-swap-guard.{{ .Release.Namespace }}
  validationActions: ["Deny"]
  paramRef:  # the VolumeRestores in the namespace of the PVC
    selector:
      matchExpressions:
      - {key: cinderbank.io/guard, operator: NotIn, values: ["off"]}
    parameterNotFoundAction: Allow
{{- end }}
