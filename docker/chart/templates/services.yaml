# For clients, which use it as one Redis.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{ include "quorate.annotations" . }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# The names by which nodes find each other, and Prometheus finds them, before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}-nodes
  labels: {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: nodes, port: 16379, targetPort: nodes}
    - {name: http, port: 8379, targetPort: http}
{{- if (.Values.region).name }}
---
# For other regions. A new region is not ready before they have reached it and sent its first copy.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}-link
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with (.Values.region.service).annotations }}
  annotations: {{ include "quorate.annotations" . }}
  {{- end }}
spec:
  type: {{ (.Values.region.service).type | default "ClusterIP" }}
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
{{- end }}
