{{- define "claim" }}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: 1Gi}}
{{- if .Values.bankID }}
dataSourceRef: {apiGroup: cinderbank.io, kind: VolumeBackupPolicy, name: shop}
{{- end }}
{{- end }}

{{- define "container" }}
image: {{ .Values.image }}
env: [{name: PATH, value: "/usr/sbin:/usr/bin:/sbin:/bin"}]
volumeMounts:
- {name: data, mountPath: /data}
{{- range $n, $path := .Values.machinePaths }}
- {name: v{{ $n }}, mountPath: {{ $path }}, readOnly: true}
{{- end }}
{{- end }}

{{- define "machineVolumes" }}
{{- range $n, $path := .Values.machinePaths }}
- {name: v{{ $n }}, hostPath: {path: {{ $path }}}}
{{- end }}
{{- end }}
