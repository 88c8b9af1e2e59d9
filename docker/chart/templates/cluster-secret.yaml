{{- if include "quorate.usesGeneratedSecret" . }}
{{- $name := include "quorate.generatedSecretName" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    # It outlives the release, like the volumes.
    helm.sh/resource-policy: keep
# A tool without `lookup` renders a new value each time. Kubernetes then refuses the change, which would otherwise lock
# out each pod that restarts.
immutable: true
data:
  cluster-secret: {{ dig "data" "cluster-secret" (randAlphaNum 43 | b64enc) $existing | quote }}
{{- end }}
