{{- if eq (toString .Values.enabled) "false" }}
{{- fail (printf "enabled=false has no effect by itself: give this dependency `condition: %s.enabled` in the Chart.yaml of its parent" .Chart.Name) }}
{{- end }}
{{- /* After `helm upgrade --reuse-values`, the values may have no `ceph`. */}}
{{- $ceph := list }}
{{- $names := list }}
{{- range (.Values.ceph).clusters }}
{{- if has .name $names }}
{{- fail (printf "ceph.clusters has the name %s twice: give each cluster its own" .name) }}
{{- end }}
{{- if and (hasPrefix "http://" .authURL) (not .allowHTTP) }}
{{- fail (printf "ceph.clusters: authURL %s of %s has no TLS: use https://, or set allowHTTP" .authURL .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- $ceph = append $ceph (set (omit . "secretName") "directory" (printf "/run/cinderbank-ceph/%s" .name)) }}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
automountServiceAccountToken: false  # the Pod asks for it; nothing else that runs as this account gets one
---
# For Prometheus: /metrics on port http.
apiVersion: v1
kind: Service
metadata:
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  selector:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/component: operator
  ports:
  - name: http
    port: 8080
    targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cinderbank-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
spec:
  # Only the leader is active (replicas.yaml), so an update can start the new Pod first.
  replicas: {{ .Values.replicas }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: cinderbank
      app.kubernetes.io/component: operator
  template:
    metadata:
      {{- $annotations := dict "kubectl.kubernetes.io/default-container" "operator" }}
      {{- include "cinderbank.podMetadata" (list . "operator" "operator" $annotations) | nindent 6 }}
    spec:
      serviceAccountName: cinderbank-operator
      automountServiceAccountToken: true
      # Longer than CINDERBANK_SHUTDOWN_GRACE_SECONDS (20), so that steps in flight end by themselves.
      terminationGracePeriodSeconds: 60
      {{- include "cinderbank.pod" . | nindent 6 }}
      {{- range $index, $cluster := (.Values.ceph).clusters }}
      - name: ceph-{{ $index }}
        secret:
          secretName: {{ $cluster.secretName | quote }}
          optional: true  # without the Secret, the other transports still work
      {{- end }}
      {{- $placement := deepCopy .Values.operator.placement }}
      {{- if gt (int .Values.replicas) 1 }}
      {{- $placement = merge $placement (include "cinderbank.apart" . | fromYaml) }}
      {{- end }}
      {{- with $placement }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      containers:
      - name: operator
        args: ["operator"]
        {{- include "cinderbank.container" . | nindent 8 }}
        {{- range $index, $cluster := $ceph }}
        - name: ceph-{{ $index }}
          mountPath: {{ $cluster.directory }}
          readOnly: true
        {{- end }}
        env:
        - name: CINDERBANK_NAMESPACES  # empty: all
          value: {{ join "," .Values.namespaces | quote }}
        {{- if .Values.devices.enabled }}
        - name: CINDERBANK_DEVICES
          value: "true"
        {{- end }}
        {{- with $ceph }}
        - name: CINDERBANK_CEPH_CLUSTERS
          value: {{ toJson . | quote }}
        {{- end }}
        {{- with (.Values.webIdentity).roles }}
        {{- $pairs := list }}
        {{- range $namespace, $roles := . }}
        {{- range $roles }}
        {{- $pairs = append $pairs (printf "%s=%s" $namespace .) }}
        {{- end }}
        {{- end }}
        - name: CINDERBANK_WEB_IDENTITY_ROLES
          value: {{ join "," $pairs | quote }}
        - name: CINDERBANK_STS_ENDPOINTS
          value: {{ join "," $.Values.webIdentity.stsEndpoints | required "webIdentity.roles needs webIdentity.stsEndpoints" | quote }}
        {{- end }}
        {{- range $name, $value := .Values.settings }}
        - name: {{ $name }}
          value: {{ include "cinderbank.text" $value }}
        {{- end }}
        {{- with include "cinderbank.env" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
        ports:
        - name: http  # /healthz, /readyz, /metrics
          containerPort: 8080
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        resources: {{- toYaml .Values.operator.resources | nindent 10 }}
