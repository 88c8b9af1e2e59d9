{{/*
A warning that names the values which this chart does not have, or nothing. A template cannot read values.yaml, so its
keys are repeated here. Maps that are not listed, such as `config` and `resources`, take any key.
*/}}
{{- define "quorate.unknownValues" -}}
{{- $known := dict
  "" "affinity allowDegradedUpgrade backup clusterDomain clusterSecret config global hookResources image leaveSeconds nodeSelector password podAnnotations priorityClassName region replicas resources service serviceMonitor storage tls tolerations"
  "backup." "baseEvery enabled keep resources restoreSize storage"
  "backup.storage." "className size"
  "clusterSecret." "alternateKey key secret"
  "image." "pullPolicy pullSecrets repository tag"
  "password." "key none secret"
  "region." "links name service"
  "region.service." "annotations type"
  "service." "annotations type"
  "serviceMonitor." "enabled interval labels"
  "storage." "className enabled size"
  "tls." "authClients secret" }}
{{- $unknown := list }}
{{- range $prefix, $keys := $known }}
{{- $values := $.Values }}
{{- range splitList "." $prefix | compact }}
{{- $values = index $values . | default dict }}
{{- end }}
{{- range $key, $_ := $values }}
{{- if not (has $key (splitList " " $keys)) }}
{{- $unknown = append $unknown (print $prefix $key | quote) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $unknown }}WARNING: The chart ignores these unknown values: {{ sortAlpha . | join ", " }}{{ end }}
{{- end -}}
