# The image with sluiced, sluice-gateway and sluice (the Dockerfile at the top of the tree builds it).
image:
  repository: sluice
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""

serviceAccount:
  create: true
  name: "" # default: the release's full name; with create: false the namespace's default
  annotations: {}

# Mutual TLS between the core nodes, and between them and the gateways: two Secrets with the keys ca.crt, tls.crt and tls.key,
# as cert-manager makes them, of a CA that signs for this cluster alone. The nodes' certificate is for servers and clients, the
# gateways' for clients only (extended key usage). Both or none; the pods are to be restarted when they change.
fabricTls:
  nodesSecret: ""
  gatewaysSecret: ""

core:
  # The first so many nodes begin the cluster; odd numbers make sense. It means nothing once the cluster is there.
  founders: 3
  # All nodes. More can be added at any time: whoever is no founder joins, and gets its share of the shards. Before one is
  # taken away, the highest first, its data have to move: sluice cluster remove NODE (see deploy/README.md).
  replicas: 3
  # Names the cluster; nodes of another name are refused. Default: namespace and release.
  clusterName: ""
  logLevel: info
  # Lambdas may run inside the core nodes, as trusted code. "false": in processes of their own alone.
  allowInprocess: true
  cacheBytes: 268435456 # recent versions kept in memory; older ones and the index take as much again
  volatileBytes: 1073741824 # memory of volatile pools
  ports:
    fabric: 7000
    health: 7080
  persistence:
    size: 20Gi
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
  topologySpreadConstraints: []
  priorityClassName: ""
  terminationGracePeriodSeconds: 30
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1 # more would stop the quorum of three

gateway:
  replicas: 2 # without autoscaling
  logLevel: info
  ports:
    http: 8080
    grpc: 8081
  tls:
    # A Secret of type kubernetes.io/tls. Without one the gateway speaks plain text (and is started with --insecure):
    # then let an ingress or a mesh do TLS.
    secretName: ""
  tokens:
    # A Secret whose key tokens.json is {"tokens":[{"token":"…","role":"admin","prefix":"","subject":"…"}]}.
    # Without a name the chart makes one with a random admin token, which stays the same over upgrades.
    existingSecret: ""
  # Web origins whose pages may call: ["https://app.example"].
  origins: []
  # Further arguments of sluice-gateway.
  extraArgs: []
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
  terminationGracePeriodSeconds: 30
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1

# Only core nodes and gateways may speak to core nodes. The fabric knows no tokens, so turn it on wherever the network
# plugin obeys it.
networkPolicy:
  enabled: true
  # Who may reach the gateways; empty: everybody. NetworkPolicyPeers, as Kubernetes writes them.
  gatewayFrom: []
