{{/* Shared templates for the Pods of the operator and of its Jobs. */}}

{{- define "cinderbank.labels" -}}
app.kubernetes.io/name: cinderbank
app.kubernetes.io/part-of: cinderbank
{{- end }}

{{- /* Labels and annotations of a Pod. Takes the root, its key in the values, its component, and default annotations. */}}
{{- define "cinderbank.podMetadata" -}}
{{- $key := index . 1 }}
{{- $given := index (index . 0).Values $key }}
{{- $labels := include "cinderbank.labels" (index . 0) | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/component" (index . 2) }}
{{- range $name, $value := $given.podLabels }}
{{- if has $name (list "app.kubernetes.io/name" "app.kubernetes.io/component") }}
{{- fail (printf "%s.podLabels has %s, by which the chart selects its Pods: remove it" $key $name) }}
{{- end }}
{{- $_ := set $labels $name $value }}
{{- end }}
{{- $annotations := index . 3 }}
{{- range $name, $value := $given.podAnnotations }}
{{- $_ := set $annotations $name $value }}
{{- end -}}
labels:
  {{- range $name, $value := $labels }}
  {{ $name | quote }}: {{ include "cinderbank.text" $value }}
  {{- end }}
annotations:
  {{- range $name, $value := $annotations }}
  {{ $name | quote }}: {{ include "cinderbank.text" $value }}
  {{- end }}
{{- end }}

{{- /* Renders a value as a quoted string. Uses JSON for numbers, which Helm may otherwise format as 1e+06. */}}
{{- define "cinderbank.text" -}}
{{ kindIs "string" . | ternary . (toJson .) | quote }}
{{- end }}

{{- /* The shared Pod spec. `volumes` comes last, so that the operator's Deployment can append its own. */}}
{{- define "cinderbank.pod" -}}
enableServiceLinks: false
securityContext:
  # No user by number: the image has one (65532), and OpenShift gives each namespace its own.
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
  {{- if ne (int .Values.devices.group) 6 }}
  supplementalGroups: [{{ int .Values.devices.group }}]  # without this, the operator gives 6 to Jobs with a device
  {{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ . | quote }}
{{- end }}
{{- end }}
volumes:
- name: tmp
  emptyDir:
    # In memory: what passes through here may be credentials, which no node's disk should keep.
    medium: Memory
    sizeLimit: 64Mi
{{- with .Values.caBundleConfigMap }}
- name: ca-bundle
  configMap:
    name: {{ . | quote }}
{{- end }}
{{- if (.Values.webIdentity).roles }}
- name: cinderbank-identity  # the operator removes it from Jobs that assume no role
  projected:
    sources:
    - serviceAccountToken:
        path: token
        audience: {{ required "webIdentity.audience must be set" .Values.webIdentity.audience | quote }}
        expirationSeconds: 3600
{{- end }}
{{- end }}

{{- /* The shared container spec. `volumeMounts` comes last, so that the operator's Deployment can append its own. */}}
{{- define "cinderbank.container" -}}
image: {{ $tag := .Values.image.tag | default .Chart.AppVersion -}}
  {{ .Values.image.repository }}{{ hasPrefix "sha256:" $tag | ternary "@" ":" }}{{ $tag }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: ["ALL"]
volumeMounts:
- name: tmp
  mountPath: /tmp
{{- if .Values.caBundleConfigMap }}
- name: ca-bundle
  mountPath: /etc/cinderbank
  readOnly: true
{{- end }}
{{- if (.Values.webIdentity).roles }}
- name: cinderbank-identity
  mountPath: /run/cinderbank-identity
  readOnly: true
{{- end }}
{{- end }}

{{- define "cinderbank.env" -}}
{{- with .Values.proxy.url }}
- name: HTTP_PROXY
  value: {{ . | quote }}
- name: HTTPS_PROXY
  value: {{ . | quote }}
- name: NO_PROXY
  value: {{ concat (list "localhost" "127.0.0.1" "::1" "$(KUBERNETES_SERVICE_HOST)" ".svc" ".cluster.local")
    $.Values.proxy.except | join "," | quote }}
{{- end }}
{{- if .Values.caBundleConfigMap }}
- name: SSL_CERT_FILE        # for the S3 store
  value: /etc/cinderbank/ca-bundle.crt
- name: REQUESTS_CA_BUNDLE   # for OpenStack
  value: /etc/cinderbank/ca-bundle.crt
{{- end }}
{{- end }}
