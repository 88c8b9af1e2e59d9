# Its pod has none of the nodes' labels: the Service must not send clients to it.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-shrink
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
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
          {{- with .Values.hookResources }}
          resources: {{ toJson . }}
          {{- else }}
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {cpu: 100m, memory: 64Mi}}
          {{- end }}
          args:
            - {{ quote .Values.replicas }}
            - {{ include "quorate.name" . }}
            - {{ include "quorate.domain" . }}
            {{- if .Values.tls.secret }}
            {{- range splitList " " "--tls --cacert /run/tls/ca.crt --cert /run/tls/tls.crt --key /run/tls/tls.key" }}
            - {{ . }}
            {{- end }}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
          {{- if .Values.password.secret }}
          env:
            - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {{ include "quorate.password" . }}}}
          {{- end }}
