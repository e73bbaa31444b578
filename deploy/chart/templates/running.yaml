# The operator records the number of unfinished backups and restores, and of ClusterBackupBanks, here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cinderbank-running
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
{{- if and .Values.uninstallWarning (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- /* A Helm hook would need a Pod, and so would block the uninstall of a release whose Pods cannot start. */}}
---
# Helm deletes the ConfigMap before this policy, and prints the warning of the API server.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cinderbank-running.{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["v1"]
      resources: ["configmaps"]
      resourceNames: ["cinderbank-running"]
      operations: ["DELETE"]
  validations:
  - expression: "!has(oldObject.data) || oldObject.data.all(kind, kind == 'clusterBanks' || oldObject.data[kind] == '0')"
    messageExpression: >-
      'cinderbank is being uninstalled with unfinished operations (backups: ' + oldObject.data.backups + ', restores: '
      + oldObject.data.restores + '). Their snapshots, volumes and images stay in the cloud, and they cannot finish or be deleted.'
      + (oldObject.data.?swaps.orValue('0') == '0' ? '' : ' PVCs that are being replaced (' + oldObject.data.swaps
      + ') may stay Terminating, and their applications down.')
      + ' Reinstall cinderbank to resume them. To list them: kubectl get vbk,vrs -A'
  - expression: "!has(oldObject.data) || oldObject.data.?clusterBanks.orValue('0') == '0'"
    message: >-
      cinderbank is being uninstalled while a ClusterBackupBank exists, which cannot be deleted without the operator.
      To remove it, reinstall cinderbank, run kubectl delete cbank --all, and uninstall again. The backups are kept.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cinderbank-running.{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  policyName: cinderbank-running.{{ .Release.Namespace }}
  validationActions: ["Warn"]
{{- end }}
