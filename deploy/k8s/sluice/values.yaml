image:
  # Required. No image is published: build one from the Dockerfile and push it to your own registry.
  repository: ""
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""

# The log format of all nodes and gateways: text, or json for one JSON object per line.
logFormat: text

# Listen on IPv6 as well as IPv4. Set it if the pods' primary addresses are IPv6.
ipv6: false

# The user and group of all pods; the group also owns the volumes. With auto, the platform assigns the ID, as OpenShift does.
userId: 10001
groupId: 10001

serviceAccount:
  create: true
  name: "" # default: the release's full name; with create: false the namespace's default
  annotations: {}

# Mutual TLS between the core nodes, and between them and the gateways. By default the chart makes the certificates.
fabricTls:
  # Your own instead, both or none: two Secrets with the keys ca.crt, tls.crt and tls.key, as cert-manager makes them, of a
  # CA that signs for this cluster alone. The nodes' certificate is for servers and clients, the gateways' for clients only
  # (extended key usage).
  nodesSecret: ""
  gatewaysSecret: ""
  # No TLS. Every pod that reaches a node then has full access, without a token.
  insecure: false

# RDMA instead of TCP between all nodes and gateways. It is never encrypted. See deploy/kubernetes.md for what the pods need.
rdma:
  enabled: false
  trafficClass: 0 # the ToS byte for lossless RoCE, such as 106; 0: the device's default

core:
  # The number of initial members: 1, 3, 5 or 7. It cannot change after the installation.
  founders: 3
  # The number of nodes. It can rise at any time: new nodes join, and shards move to them.
  replicas: 3
  # The root pool's shard count, 1 to 256. It cannot change after the installation.
  rootShards: 8
  # The absence after which a node's replicas move to other nodes, such as 1h, or never.
  # Default: 15m, but never in some clusters that 0.1.0 founded.
  replaceAfter: ""
  # Allows replicas to fall. A hook still refuses unless the nodes that would stop were removed with `sluice cluster remove`.
  allowScaleDown: false
  # auto: the initial members found the cluster, and a Job then forbids founding another one.
  # never: founding is forbidden from the start, and the chart creates neither that Job nor its Role.
  bootstrap: auto
  # The cluster's name, which cannot change after the installation. Default: NAMESPACE/RELEASE.
  clusterName: ""
  # How long a restarted node must stay ready before a rolling update stops the next one.
  minReadySeconds: 10
  logLevel: info
  # Labels of all core nodes, by which pools and lambdas can select them: {disk: ssd}. They are not the pods' labels.
  labels: {}
  topology:
    # Gives each core node the labels host and zone of its Kubernetes node, so that replicas are spread over them.
    enabled: true
    # false: the zone comes from the pod's label, which Kubernetes sets from version 1.35 on.
    # true: an init container reads the node's label, on any version. The chart then creates a ClusterRole to get nodes.
    readNodes: false
    zoneLabel: topology.kubernetes.io/zone # another label needs readNodes
  # Lambdas run in sandboxes. true: an upload may ask to run inside the core nodes instead, as trusted code.
  allowInprocess: true
  # Lambdas may be uploaded as C source, which the nodes compile in a sandbox.
  allowCompiler: false
  # The most that a lambda's manifest may ask for, such as {memory_mib: 8192, network: true}. The others are
  # load_timeout_ms, deadline_ms, threads, processes, subprocesses and scratch_mib. Sandboxes count toward the pod's memory.
  lambdaCaps: {}
  # Names of variables from extraEnv that sandboxed lambdas inherit.
  lambdaEnv: []
  # More environment variables for sluiced, as in a pod: [{name: SLUICE_LAMBDA_WORKERS, value: "2"}].
  extraEnv: []
  # More volumes, and where the container mounts them, as in a pod.
  extraVolumes: []
  extraVolumeMounts: []
  cacheBytes: 268435456 # recent versions kept in memory; older ones and the index take as much again
  volatileBytes: 1073741824 # memory of volatile pools
  # How long a node waits for a silent leader. It starts at the first value, and delays raise it up to the second.
  peerTimeoutMs: 60
  peerTimeoutMaxMs: 3000
  ports:
    fabric: 7000
    health: 7080
  persistence:
    size: 20Gi # to grow existing volumes, see deploy/kubernetes.md
    storageClass: "" # default: the cluster's default class; "-" asks for none
    accessModes: [ReadWriteOnce]
    annotations: {}
    # What becomes of the volumes when the release is removed or scaled down: Retain or Delete.
    whenDeleted: Retain
    whenScaled: Retain
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 4Gi}
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {} # default: one core node a machine where possible
  topologySpreadConstraints: [] # default: evenly over zones where possible
  priorityClassName: ""
  terminationGracePeriodSeconds: 30
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1 # more would stop the quorum of three

# Groups of compute nodes, by name. They hold no replicas, and run the lambdas that select their labels. A group's node IDs
# start at firstId. It may also set image, runtimeClassName, lambdaEnv, extraVolumes, extraVolumeMounts, and its own
# allowInprocess, allowCompiler, lambdaCaps and logLevel, which otherwise are those of core.
#   gpu:
#     firstId: 32
#     replicas: 2
#     labels: {gpu: a100}
#     extraEnv: [{name: SLUICE_DEVICES, value: "cuda:0=8000000000"}]
#     resources: {limits: {nvidia.com/gpu: 1}}
#     nodeSelector: {}
#     tolerations: []
compute: {}

gateway:
  replicas: 2 # without autoscaling
  logLevel: info
  # JSON lines on standard output: administrative calls and denials; every request.
  auditLog: true
  accessLog: false
  ports:
    http: 8080
    grpc: 8081
  tls:
    # A Secret of type kubernetes.io/tls. Without one, the chart makes a certificate for the Service's names and localhost.
    secretName: ""
    # Plain text instead, behind an ingress or a mesh that encrypts.
    # insecure: true
  tokens:
    # A Secret whose key tokens.json is {"tokens":[{"token":"…","role":"admin","prefix":"","subject":"…"}]}.
    # Without a name the chart makes one with a random admin token, which stays the same over upgrades.
    existingSecret: ""
    # Adds the key metrics-token to the chart's Secret: a token that can only read /metrics.
    metrics: false
  # Web origins whose pages may call: ["https://app.example"].
  origins: []
  # Further arguments of sluice-gateway.
  extraArgs: []
  # More environment variables for sluice-gateway, as in a pod.
  extraEnv: []
  # More volumes, and where the container mounts them, as in a pod.
  extraVolumes: []
  extraVolumeMounts: []
  service:
    type: ClusterIP
    httpPort: 8080
    grpcPort: 8081
    annotations: {}
    loadBalancerSourceRanges: []
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 2Gi}
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    targetCPUUtilizationPercentage: 70
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []
  priorityClassName: ""
  terminationGracePeriodSeconds: 30 # transfers in progress get all but 2 s of it to finish
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1

# One pod that applies a site file, and runs its cameras, MQTT bridges and backups.
site:
  # A Secret with the keys site.yaml and token, and the files that site.yaml names. Empty: no such pod.
  secretName: ""
  # A volume with site.yaml and its files instead, for folders or more than 1 MiB, such as
  # {persistentVolumeClaim: {claimName: site}}. The Secret then needs only the token.
  volume: {}
  # The site file's variables, as texts. They show in the pod's command line.
  vars: {}
  # Run only the cameras, bridges and backups, with a token that is not an admin's.
  noApply: false
  # A PersistentVolumeClaim to mount at /var/lib/sluice-backups.
  backupsClaim: ""
  # The gateways' URL. Default: their Service. Their certificate must list its host name.
  url: ""
  # More environment variables, such as [{name: SLUICE_CA, value: ca.crt}] for a further key of the Secret.
  extraEnv: []
  # More volumes, and where the container mounts them, as in a pod.
  extraVolumes: []
  extraVolumeMounts: []
  # While the store is unavailable, each camera buffers up to 32 MiB by default.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

# One pod that records cameras without a site file.
cameras:
  # A Secret with the keys cameras.conf and token, and the password files that cameras.conf names. Empty: no such pod.
  secretName: ""
  # The gateways' URL. Default: their Service. Their certificate must list its host name.
  url: ""
  # More environment variables, such as [{name: SLUICE_CA, value: ca.crt}] for a further key of the Secret.
  extraEnv: []
  # More volumes, and where the container mounts them, as in a pod.
  extraVolumes: []
  extraVolumeMounts: []
  # While the store is unavailable, each camera buffers up to 32 MiB by default.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

# Only core nodes and gateways may speak to core nodes. The fabric knows no tokens, so turn it on wherever the network
# plugin obeys it.
networkPolicy:
  enabled: true
  # Who may reach the gateways; empty: everybody. NetworkPolicyPeers, as Kubernetes writes them.
  gatewayFrom: []
  # Who may scrape the gateways as well, in the same form. The ServiceMonitors need it if gatewayFrom is not empty.
  scraperFrom: []

# Objects for the Prometheus Operator, whose custom resource definitions must be installed.
monitoring:
  # Labels by which your Prometheus selects them, such as {release: kube-prometheus-stack}.
  labels: {}
  # Scrapes every node and gateway, ready or not. With gateway.tokens.existingSecret, that Secret needs the key
  # metrics-token: a token that its tokens.json lists with the role "metrics".
  serviceMonitor:
    enabled: false
    interval: 15s
    # Required with gateway.tls.secretName: {serverName: sluice.example, ca: {secret: {name: sluice-tls, key: ca.crt}}}.
    tlsConfig: {}
    # Applied to all targets: [{targetLabel: cluster, replacement: barn}].
    relabelings: []
  # The alert rules. They cover every Sluice cluster that the Prometheus scrapes, so enable them in one release only.
  prometheusRule:
    enabled: false
