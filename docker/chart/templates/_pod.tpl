{{/* What the pods of the nodes, the hook and the backup have in common. It ends with the list of volumes. */}}
{{- define "quorate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
volumes:
  - {name: state, emptyDir: {}}
  {{- with .Values.tls.secret }}
  - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
  {{- end }}
{{- end -}}

{{/* The affinity of the hook and the backup. Rules about other pods are meant for the nodes, and could leave no machine. */}}
{{- define "quorate.nodeAffinity" -}}
affinity: {{ pick (.Values.affinity | default dict) "nodeAffinity" | toJson }}
{{- end -}}

{{/* Annotations must be strings, but `--set` makes numbers and booleans. */}}
{{- define "quorate.annotations" -}}
{{- $strings := dict }}
{{- range $key, $value := . }}
{{- $_ := set $strings $key (toString $value) }}
{{- end }}
{{- toJson $strings }}
{{- end -}}

{{- define "quorate.tlsFiles" -}}
- --tls-cert-file
- /run/tls/tls.crt
- --tls-key-file
- /run/tls/tls.key
- --tls-ca-cert-file
- /run/tls/ca.crt
{{- end -}}

{{- define "quorate.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "quorate.hookResources" -}}
{{- with .Values.hookResources }}{{ toJson . }}
{{- else }}{requests: {cpu: 10m, memory: 32Mi}, limits: {cpu: 100m, memory: 64Mi}}
{{- end }}
{{- end -}}

{{- define "quorate.password" -}}
{name: {{ quote .Values.password.secret }}, key: {{ quote .Values.password.key }}}
{{- end -}}

{{/* A script as a container's command. Kubernetes reads $$ as $, and would expand $(name). */}}
{{- define "quorate.script" -}}
[sh, -c, {{ replace "$" "$$" . | toJson }}, sh]
{{- end -}}
