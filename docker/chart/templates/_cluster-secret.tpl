{{- define "quorate.generatedSecretName" -}}
{{ include "quorate.name" . }}-cluster-secret
{{- end -}}

{{/*
Is not empty if the pods use the cluster-secret that the chart generates. Only an installation creates it, because nodes
with and without a secret refuse each other. For the same reason, an upgrade must not drop it unnoticed.
*/}}
{{- define "quorate.usesGeneratedSecret" -}}
{{- $name := include "quorate.generatedSecretName" . }}
{{- $inConfig := false }}
{{- range $directive, $_ := .Values.config }}
{{- $inConfig = or $inConfig (eq (lower $directive) "cluster-secret") }}
{{- end }}
{{- if (.Values.clusterSecret).secret }}
{{- if $inConfig }}{{ fail "Set clusterSecret.secret or config.cluster-secret, not both" }}{{ end }}
{{- else if (.Values.clusterSecret).alternateKey }}
{{- fail "clusterSecret.alternateKey needs the name of a Secret in clusterSecret.secret" }}
{{- else if not $inConfig }}
{{- if or .Release.IsInstall (lookup "v1" "Secret" .Release.Namespace $name) }}yes
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) | dig "spec" "template" dict | toJson | contains (quote $name) }}
{{- fail (printf "The pods use the Secret %s, which is missing. Restore it, or set clusterSecret.secret or config.cluster-secret" $name) }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The variables from which files/start takes cluster-secret and cluster-secret-alternate, or nothing. */}}
{{- define "quorate.clusterSecretVariables" -}}
{{- $source := .Values.clusterSecret | default dict }}
{{- if include "quorate.usesGeneratedSecret" . }}
{{- $source = dict "secret" (include "quorate.generatedSecretName" .) }}
{{- end }}
{{- if $source.secret }}
{{- with dig "key" "cluster-secret" $source }}
- {name: CLUSTER_SECRET, valueFrom: {secretKeyRef: {name: {{ quote $source.secret }}, key: {{ quote . }}}}}
{{- end }}
{{- with $source.alternateKey }}
- {name: CLUSTER_SECRET_ALTERNATE, valueFrom: {secretKeyRef: {name: {{ quote $source.secret }}, key: {{ quote . }}}}}
{{- end }}
{{- end }}
{{- end -}}
