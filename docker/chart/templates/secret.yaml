{{- with include "quorate.secretDirectives" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.name" $ }}-directives
  labels: {{- include "quorate.labels" $ | nindent 4 }}
data:
  secret.conf: {{ b64enc . }}
{{- end }}
