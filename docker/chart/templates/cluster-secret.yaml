{{- if include "quorate.usesGeneratedSecret" . }}
{{- $secret := include "quorate.generatedSecretName" . }}
{{- $name := printf "%s-secret" (include "quorate.name" .) }}
{{- /*
A template cannot generate the secret: a tool without `lookup` would get another one each time. So a hook creates it in
the cluster. It belongs to no release, and outlives this one like the volumes.
*/}}
{{- $hook := dict "helm.sh/hook" "pre-install" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-3") $hook | toJson }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-3") $hook | toJson }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ $secret }}]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ include "quorate.name" . }}]}
  # Kubernetes cannot limit this verb to a name.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-2") $hook | toJson }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-1") $hook | toJson }}
spec:
  backoffLimit: 3
  template:
    spec:
      serviceAccountName: {{ $name }}
      {{- /* The pod needs no volume, and must not wait for a certificate that is issued later. */}}
      {{- $pod := omit (include "quorate.pod" . | fromYaml) "volumes" "automountServiceAccountToken" }}
      {{- toYaml $pod | nindent 6 }}
      automountServiceAccountToken: true
      {{- include "quorate.nodeAffinity" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: create-secret
          {{- include "quorate.container" . | nindent 10 }}
          command: {{ include "quorate.script" (.Files.Get "files/create-secret") }}
          args: [{{ $secret }}, {{ include "quorate.name" . }}, /var/run/secrets/kubernetes.io/serviceaccount]
          resources: {{ include "quorate.hookResources" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $secret }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing) .Release.Name }}
---
# The chart of 0.14.0 made this Secret a part of the release. It must stay one, or Helm 3 cannot roll back to that chart.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data: {{ toJson $existing.data }}
{{- end }}
{{- end }}
