{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- /* fd00:ec2::254 is the metadata service of EC2. */}}
{{- $deny := concat (list "169.254.0.0/16" "fe80::/10" "fd00:ec2::254/128") .deny }}
# Blocks egress of the operator and its Jobs to addresses that a BackupBank or a clouds.yaml must not use.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cinderbank
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "cinderbank.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: cinderbank
  policyTypes: [Egress]
  egress:
  - ports:  # DNS, wherever it is: a node's own cache has a link-local address
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
  {{- with .allowCeph }}
  - ports:  # Ceph's monitors and OSDs
    - {port: 3300, protocol: TCP}
    - {port: 6789, protocol: TCP}
    - {port: 6800, endPort: 7568, protocol: TCP}
    to:
    {{- range . }}
    - ipBlock: {cidr: {{ . | quote }}}
    {{- end }}
  {{- end }}
  - to:
    {{- range .allow }}
    - ipBlock: {cidr: {{ . | quote }}}
    {{- end }}
    {{- range $all := list "0.0.0.0/0" "::/0" }}
    - ipBlock:
        cidr: {{ $all | quote }}
        except:
        {{- range $deny }}
        {{- if eq (contains ":" .) (contains ":" $all) }}
        - {{ . | quote }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- end }}
{{- end }}
