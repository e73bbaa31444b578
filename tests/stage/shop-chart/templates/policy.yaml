apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackupPolicy
metadata: {name: shop}
spec:
  schedule: "0 0 29 2 *"  # it runs by its trigger
  rpo: 26h
  selector: {persistentVolumeClaims: {matchLabels: {app: shop}}}
  template:
    spec:
      cloudCredentialsRef: {secretName: openstack, cloudName: openstack}
      bankRef: {name: main}
  {{- with .Values.bankID }}
  restore: {emptyIfNone: {bankID: {{ quote . }}}}
  {{- end }}
