# Built from docker/Dockerfile and pushed to a registry of yours. The tag is normally the chart's appVersion.
image:
  repository: quorate
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Nodes. Change it with `helm upgrade`, never with `kubectl scale`: nodes must hand over their keys before they go.
# Every pod is a seed, so a change also restarts the pods, one at a time.
replicas: 3

# A Secret with the clients' password under that key. Without a cluster-secret, it also guards who may join as a node.
password:
  secret: ""
  key: password
  # Without a Secret the chart installs only if this is true: every pod that reaches a node may then read all keys.
  none: false

# The cluster-secret, which a node must know to join. By default, a hook of the first installation creates a random one in
# the Secret NAME-cluster-secret. Upgrades and `helm uninstall` keep that Secret. An upgrade never creates it, because nodes
# with and without a secret refuse each other. The chart creates none if `secret` or config.cluster-secret is set.
#
# To change or introduce the secret, follow docs/operating/credentials.md#change-the-cluster-secret.
clusterSecret:
  # The name of an existing Secret.
  secret: ""
  # The keys in that Secret that hold cluster-secret and cluster-secret-alternate. An empty key leaves its directive unset.
  key: cluster-secret
  alternateKey: ""

# A Secret with tls.crt, tls.key and ca.crt, as cert-manager makes them. Then clients and nodes use TLS only.
# Renewed certificates are taken without a restart.
tls:
  secret: ""
  # Whether clients, and Prometheus, must show a certificate.
  authClients: false

# Directives of quorate.conf, such as {maxmemory: 1gb, maxmemory-policy: allkeys-adaptive}. Those that hold a secret, such
# as cluster-secret and masterauth, reach the pods through a Secret that the chart creates.
config: {}

storage:
  # false runs a cache without volumes (persistence no). It cannot be changed in an existing release.
  enabled: true
  size: 8Gi
  className: ""

# Give a container a memory limit of at least 1.25 times `maxmemory` plus 64 MiB, and 64 KiB more for each busy connection
# beyond a hundred: `maxmemory: 1gb` needs `limits: {memory: 1344Mi}`. Without `maxmemory`, a node with storage derives a
# limit from the container's by itself, and only moves idle keys to disk (docs/operating/sizing.md#memory).
resources:
  requests: {cpu: 250m, memory: 256Mi}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# For the nodes' pods. The hooks and the backup get only its nodeAffinity.
affinity: {}
# For the nodes' pods.
podAnnotations: {}

# The Service for clients: ClusterIP, NodePort or LoadBalancer.
service:
  type: ClusterIP
  annotations: {}

# Links this cluster to other regions, such as {name: eu, links: {us: "rediss://link:secret@us.example:6379"}}. The URLs
# reach the pods through a Secret that the chart creates. Give a new region its links when you install it.
region:
  name: ""
  links: {}
  # The Service NAME-link, to which the other regions connect.
  service:
    type: ClusterIP
    annotations: {}

# A continuous backup, by one more pod with a volume of its own. The volume outlives the release.
backup:
  enabled: false
  # How often a new base is saved, and how far back a restore can go. The units are s, m, h and d.
  baseEvery: 1d
  keep: 7d
  # It holds every base within `keep`, and all writes since the oldest one.
  storage:
    size: 32Gi
    className: ""
  # A restore needs temporary space for a copy of one generation and for the data. With a size, such as 64Gi, the pod gets a
  # volume for that, which is deleted with the pod. If this is empty, a restore uses the disk of the pod's machine.
  restoreSize: ""
  # If this is empty, the pod gets the nodes' `resources`. A restore needs about 1 GiB of memory.
  resources: {}

clusterDomain: cluster.local

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# An upgrade is refused while a pod is down, because restarting a second one could stop the majority. Set this for one
# upgrade that repairs the cluster, and then set it back. It does not apply to an upgrade that lowers `replicas`.
allowDegradedUpgrade: false

# How long nodes may take to hand over their keys when `replicas` falls. Give helm as long a --timeout.
leaveSeconds: 3600
# For the hooks, which run before an installation, an upgrade and a rollback. If this is empty, each requests 10m of CPU
# and 32Mi of memory, and is limited to 100m and 64Mi.
hookResources: {}
