# Built from docker/Dockerfile and pushed to a registry of yours. The tag is normally the chart's appVersion.
image:
  repository: quorate
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Nodes. Change it with `helm upgrade`, never with `kubectl scale`: nodes must hand over their keys before they go.
replicas: 3

# A Secret with the clients' password under that key. It also guards who may join as a node.
password:
  secret: ""
  key: password
  # Without a Secret the chart installs only if this is true: every pod that reaches a node may then read all keys.
  none: false

# A Secret with tls.crt, tls.key and ca.crt, as cert-manager makes them. Then clients and nodes use TLS only.
# Renewed certificates are taken without a restart.
tls:
  secret: ""
  # Whether clients, and Prometheus, must show a certificate.
  authClients: false

# Directives of quorate.conf, such as {maxmemory: 1gb, maxmemory-policy: allkeys-lru}.
config: {}

storage:
  size: 8Gi
  className: ""

# With a memory limit, set maxmemory to about three quarters of it.
resources:
  requests: {cpu: 250m, memory: 256Mi}
nodeSelector: {}
tolerations: []

clusterDomain: cluster.local

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# How long nodes may take to hand over their keys when `replicas` falls. Give helm as long a --timeout.
leaveSeconds: 3600
