{{- if not (or .Values.password.secret .Values.password.none) }}
{{- fail "Name a Secret with the password in password.secret, or set password.none=true" }}
{{- end }}
{{- if and (.Values.region).links (not (.Values.region).name) }}
{{- fail "region.links needs the name of this region in region.name" }}
{{- end }}
{{- $name := include "quorate.name" . }}
{{- $diskless := eq (toString .Values.storage.enabled) "false" }}
{{- if and $diskless (.Values.region).name }}
{{- fail "A region needs storage.enabled" }}
{{- end }}
{{- $secrets := include "quorate.secretDirectives" . }}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
{{- if $secrets }}
{{- /* A changed secret must restart the pods, like any other directive. */}}
{{- $_ := set $annotations "checksum/secret-directives" (sha256sum $secrets) }}
{{- end }}
{{- with include "quorate.unknownValues" . }}
# {{ . }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready before it has found the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.labels" . | nindent 8 }}
      {{- with $annotations }}
      annotations: {{ include "quorate.annotations" . }}
      {{- end }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
        {{- if $diskless }}
        # Only dumps are written here: for SAVE, a backup or a replica.
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- if $secrets }}
        - {name: directives, secret: {secretName: {{ $name }}-directives, defaultMode: 288}}
        {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "quorate.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
          command: {{ include "quorate.script" (.Files.Get "files/start") }}
          args:
            - --cluster-name
            - {{ $name }}.{{ .Release.Namespace }}
            - --cluster-seeds
            {{- /*
            Empty nodes found a cluster once they have met their seeds, so the seeds must be exactly the pods. With fewer
            seeds, a minority could found a second cluster. With more, the pods would wait for one that does not exist.
            */}}
            {{- range until (int .Values.replicas) }}
            - {{ $name }}-{{ . }}.{{ include "quorate.domain" $ }}:6379
            {{- end }}
            - --cluster-announce-ip
            - $(POD_IP)
            - --zone
            - $(ZONE)
            - --protected-mode
            - "no"
            - --persistence
            - {{ ternary "no" "yes" $diskless | quote }}
            {{- if .Values.tls.secret }}
            {{- range splitList " " "--port 0 --tls-port 6379 --tls-cluster yes" }}
            - {{ quote . }}
            {{- end }}
            {{- include "quorate.tlsFiles" . | nindent 12 }}
            - --tls-auth-clients
            - {{ ternary "yes" "no" .Values.tls.authClients | quote }}
            {{- end }}
            {{- with (.Values.region).name }}
            - --region
            - {{ quote . }}
            {{- end }}
            {{- if $secrets }}
            - --include
            - /run/directives/secret.conf
            {{- end }}
            {{- range $directive, $value := .Values.config }}
            {{- if not (include "quorate.isSecret" (list $directive $value)) }}
            - --{{ $directive }}
            - {{ include "quorate.directiveValue" $value | quote }}
            {{- end }}
            {{- end }}
          env:
            - {name: POD_STATE, value: /run/state}
            - {name: QUORATE_HTTP_PORT, value: "8379"}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            {{- if .Values.password.secret }}
            - {name: REDIS_PASSWORD, valueFrom: {secretKeyRef: {{ include "quorate.password" . }}}}
            {{- end }}
            {{- with include "quorate.clusterSecretVariables" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: nodes, containerPort: 16379}
            - {name: http, containerPort: 8379}
          # A node that has handed over its keys exits two seconds later, without the preStop hook.
          # The first failed probe must therefore take it out of the Service.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 1
          # The port opens once data of an earlier release has been converted.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Until the Service sends no new connection here.
            preStop: {exec: {command: [sleep, "5"]}}
          resources: {{ toJson .Values.resources }}
          workingDir: /data
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: state, mountPath: /run/state}
            {{- if $secrets }}
            - {name: directives, mountPath: /run/directives, readOnly: true}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
  {{- if not $diskless }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
  {{- end }}
