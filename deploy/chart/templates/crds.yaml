{{- if .Values.crds }}
{{- $kinds := .Files.Glob "kinds/*.cinderbank.io.yaml" }}
{{- if not $kinds }}
{{- /* `kinds` is a symbolic link to crds/. Flux, for one, leaves links out when it packs a Git repository. */}}
{{- fail "deploy/chart/kinds is missing, a symbolic link to crds/: install a packaged chart, or deploy/cinderbank.yaml" }}
{{- end }}
{{- range $path, $_ := $kinds }}
{{ $.Files.Get $path }}
{{- end }}
{{- end }}
