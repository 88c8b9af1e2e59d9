{{- if (.Values.backup).enabled }}
{{- $name := include "quorate.backupName" . }}
# A StatefulSet never runs two of this pod, and its volume outlives the release.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ $name }}
  # With the default policy, a pod that fails to start would block the upgrade that corrects it.
  podManagementPolicy: Parallel
  # The name differs from the nodes', so that the Service and the disruption budget do not select this pod.
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: quorate-backup
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  template:
    metadata:
      labels: *labels
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
        # The TMPDIR of a restore. It is a volume of its own, so that a restore cannot fill that of the backup.
        - name: restore
          {{- with .Values.backup.restoreSize }}
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                {{- with ($.Values.backup.storage).className }}
                storageClassName: {{ quote . }}
                {{- end }}
                resources:
                  requests: {storage: {{ . }}}
          {{- else }}
          emptyDir: {}
          {{- end }}
      {{- include "quorate.nodeAffinity" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate-entrypoint, quorate-server]
          args:
            - --backup
            - {{ include "quorate.url" . }}
            - backup
            {{- with .Values.backup.baseEvery }}
            - --base-every
            - {{ . }}
            {{- end }}
            {{- with .Values.backup.keep }}
            - --keep
            - {{ . }}
            {{- end }}
            {{- if .Values.tls.secret }}
            {{- include "quorate.tlsFiles" . | nindent 12 }}
            {{- end }}
          env:
            - {name: TMPDIR, value: /run/restore}
            {{- if .Values.password.secret }}
            - {name: REDIS_PASSWORD, valueFrom: {secretKeyRef: {{ include "quorate.password" . }}}}
            {{- end }}
          resources: {{ .Values.backup.resources | default .Values.resources | toJson }}
          workingDir: /data
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: restore, mountPath: /run/restore}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with (.Values.backup.storage).className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ required "Set backup.storage.size" (.Values.backup.storage).size }}}
{{- end }}
