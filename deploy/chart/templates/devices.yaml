{{- if .Values.devices.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-devices:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # one for each volume that a Job gets; the policy below limits this right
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
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cinderbank-devices:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cinderbank-devices:{{ .Release.Namespace }}
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cinderbank-devices
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: ["persistentvolumeclaims"]
  verbs: ["get", "create", "delete"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cinderbank-devices
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cinderbank-devices
subjects:
- kind: ServiceAccount
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
---
# Whoever may create Pods and any PersistentVolume can mount the files of a node, by one with a hostPath.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-devices.{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: ["persistentvolumes"]
      operations: ["CREATE", "DELETE"]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:cinderbank-operator'
  validations:
  - expression: object == null || (has(object.spec.csi) && object.spec.csi.driver == 'cinder.csi.openstack.org')
    message: cinderbank may create only PersistentVolumes of the Cinder CSI driver
  - expression: oldObject == null || oldObject.metadata.name.matches('^(cinderbank-device|restored)-')
    message: cinderbank may delete only its own PersistentVolumes
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-devices.{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  policyName: cinderbank-devices.{{ .Release.Namespace }}
  validationActions: ["Deny"]
{{- end }}
