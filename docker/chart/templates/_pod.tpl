{{/* What the pods of the nodes and of the hook have in common. */}}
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
volumes:
  - {name: state, emptyDir: {}}
  {{- with .Values.tls.secret }}
  - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
  {{- end }}
{{- end -}}

{{- define "quorate.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "quorate.password" -}}
{name: {{ quote .Values.password.secret }}, key: {{ quote .Values.password.key }}}
{{- end -}}

{{/* A script as a container's command. Kubernetes reads $$ as $, and would expand $(name). */}}
{{- define "quorate.script" -}}
[sh, -c, {{ replace "$" "$$" . | toJson }}, sh]
{{- end -}}
