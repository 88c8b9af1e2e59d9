{{- $name := include "quorate.name" . }}
# A hook runs before Helm updates this object, and so reads the number of pods that the release had until then.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-pods
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  replicas: {{ quote .Values.replicas }}
{{- /*
A rollback takes no values, and must be able to undo an upgrade whose first new pod does not start. That is the highest
pod, which the StatefulSet replaces first, and for which it waits before it stops another.
*/}}
{{- range list (list "shrink" "pre-upgrade" "none") (list "rollback" "pre-rollback" "highest") }}
{{- $job := index . 0 }}
{{- $event := index . 1 }}
{{- $mayBeDown := $.Values.allowDegradedUpgrade | default false | ternary "any" (index . 2) }}
{{- with $ }}
---
# Its pod has none of the nodes' labels: the Service must not send clients to it.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $event }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: {{ int .Values.leaveSeconds }}
  backoffLimit: 3
  template:
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      {{- include "quorate.nodeAffinity" . | nindent 6 }}
      # The log of a failed pod stays readable.
      restartPolicy: Never
      containers:
        - name: shrink
          {{- include "quorate.container" . | nindent 10 }}
          command: {{ include "quorate.script" (.Files.Get "files/shrink") }}
          resources: {{ include "quorate.hookResources" . }}
          args:
            - {{ quote .Values.replicas }}
            - {{ $name }}
            - {{ include "quorate.domain" . }}
            {{- if .Values.tls.secret }}
            {{- range splitList " " "--tls --cacert /run/tls/ca.crt --cert /run/tls/tls.crt --key /run/tls/tls.key" }}
            - {{ . }}
            {{- end }}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
          env:
            - {name: PODS, valueFrom: {configMapKeyRef: {name: {{ $name }}-pods, key: replicas, optional: true}}}
            - {name: MAY_BE_DOWN, value: {{ $mayBeDown }}}
            - {name: HAS_STORAGE, value: {{ quote .Values.storage.enabled }}}
            {{- if .Values.password.secret }}
            - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {{ include "quorate.password" . }}}}
            {{- end }}
{{- end }}
{{- end }}
