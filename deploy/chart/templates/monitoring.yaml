{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: cinderbank
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "cinderbank.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "cinderbank.labels" . | nindent 6 }}
  endpoints:
  - port: http
    honorLabels: true  # `namespace` is that of a BackupBank or a policy, not the operator's
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: cinderbank
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "cinderbank.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  {{- /* Match only this namespace, so that another installation's leader cannot hide an outage of this one. */}}
  {{- $ours := printf "cinderbank_leader{namespace=%q}" .Release.Namespace }}
  {{- .Files.Get "alerts.yaml" | replace "cinderbank_leader" $ours | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: cinderbank-dashboard
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "cinderbank.labels" . | fromYaml) .Values.monitoring.labels (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  cinderbank.json: | {{- .Files.Get "dashboard.json" | nindent 4 }}
{{- end }}
