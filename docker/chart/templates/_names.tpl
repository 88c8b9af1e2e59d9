{{- define "quorate.name" -}}
{{- $name := contains "quorate" .Release.Name | ternary .Release.Name (printf "%s-quorate" .Release.Name) -}}
{{- $name | trunc 46 | trimSuffix "-" -}}
{{- end -}}

{{/* A StatefulSet whose name is longer than 52 characters gets no pods. */}}
{{- define "quorate.backupName" -}}
{{ include "quorate.name" . | trunc 45 | trimSuffix "-" }}-backup
{{- end -}}

{{/* The address that clients in the release's namespace use. */}}
{{- define "quorate.url" -}}
redis{{ if .Values.tls.secret }}s{{ end }}://{{ include "quorate.name" . }}:6379
{{- end -}}

{{/* What follows a pod's name in DNS. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}
