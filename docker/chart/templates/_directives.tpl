{{/* A value of `config` as the server expects it. Helm reads every number of a values file as a float. */}}
{{- define "quorate.directiveValue" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}{{ else }}{{ kindIs "string" . | ternary . (int64 .) }}{{ end }}
{{- end -}}

{{/*
Takes a directive and its value, and is not empty if they must not be a pod's arguments. A reference to a variable,
such as $(REDIS_PASSWORD), reveals nothing, and Kubernetes expands it only in arguments.
*/}}
{{- define "quorate.isSecret" -}}
{{- $sensitive := list "cluster-secret" "cluster-secret-alternate" "masterauth" "masteruser" "primaryauth" "primaryuser" "region-link" "requirepass" "tls-client-key-file-pass" "tls-key-file-pass" "user" }}
{{- if and (has (lower (first .)) $sensitive) (not (regexMatch "^\\$\\([A-Z_]+\\)$" (toString (last .)))) }}yes{{ end }}
{{- end -}}

{{/*
The secret directives as a configuration file, or nothing. The values are in hex, so that no byte is syntax. Kubernetes
reads $$ as $ in arguments, so the same is done here, and all directives are written alike.
*/}}
{{- define "quorate.secretDirectives" -}}
{{- range $region, $url := (.Values.region).links }}
{{- printf "region-link %s \"%s\"\n" $region (regexReplaceAll ".." (printf "%x" $url) "\\x${0}") }}
{{- end }}
{{- range $directive, $value := .Values.config }}
{{- if include "quorate.isSecret" (list $directive $value) }}
{{- $hex := include "quorate.directiveValue" $value | replace "$$" "$" | printf "%x" }}
{{- printf "%s \"%s\"\n" $directive (regexReplaceAll ".." $hex "\\x${0}") }}
{{- end }}
{{- end }}
{{- end -}}
