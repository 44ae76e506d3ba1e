# The values of the chart. docs/operating/kubernetes.md explains how to install and operate it.

image:
  # Required. Build deploy/Dockerfile and push it to your own registry: no public image exists.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The prefix of all names. Default: the release's name, followed by "-holdfast" unless it contains that word.
fullnameOverride: ""
clusterDomain: cluster.local
# "[::]" for pods with IPv6 addresses.
listenHost: 0.0.0.0
# The user and group of all processes, and the group of the volumes. null lets the platform choose, as OpenShift requires.
userId: 1000
# Keeps two meta nodes, or two storage nodes, off one machine. Turn it off only for a trial.
onePodPerMachine: true
# An upgrade that lowers meta.replicas or storage.replicas is refused without this. Remove those nodes from the cluster first.
allowScaleDown: false

zones:
  # Where a storage node gets its zone:
  #   node  from its machine's label. An init container reads it, with a ClusterRole that allows "get nodes".
  #   pod   from its pod's label, on clusters that copy topology labels to pods. This needs no RBAC.
  #   none  all storage nodes are in one zone.
  source: node
  label: topology.kubernetes.io/zone
  # What the scheduler does with a meta or storage pod that would make the zones uneven: DoNotSchedule or ScheduleAnyway.
  whenUneven: DoNotSchedule
  # false: bind the storage nodes' ServiceAccount to a ClusterRole yourself.
  createClusterRole: true

masterKey:
  # A Secret with the key "master.key". Default: the chart generates one, which survives "helm uninstall".
  # Set this if a tool applies the output of "helm template", which cannot see the generated key.
  existingSecret: ""

tls:
  # none (the cluster is open to every pod), secret or cert-manager.
  source: none
  # For "secret": one Secret for each role, with the files that "cert issue --out" writes.
  secrets:
    meta: ""
    storage: ""
    gateway: ""
  certManager:
    issuerRef:
      name: ""
      kind: Issuer
      group: cert-manager.io
    # The CLUSTER of spiffe://CLUSTER/ROLE/NODE. Default: PREFIX.NAMESPACE.
    cluster: ""
    duration: 2160h
    renewBefore: 720h
    # A Secret whose key "ca.crt" lists the trusted CAs. Default: the "ca.crt" that the issuer adds to each certificate.
    caSecret: ""

meta:
  # 1, 3 or 5.
  replicas: 3
  # The pause of an update between two pods. It must exceed the time for which the cluster's DNS caches an address.
  minReadySeconds: 40
  volume:
    size: 10Gi
    # Default: the cluster's default class.
    storageClass: ""
  # Options of "holdfast meta" without the dashes, for example {min-zones: 2}.
  options: {}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  env: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

storage:
  replicas: 3
  minReadySeconds: 40
  # Volumes of each node. Kubernetes cannot change this or "volume" after the installation.
  disks: 1
  volume:
    size: 100Gi
    storageClass: ""
  # Options of "holdfast storage".
  options: {}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  env: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

gateway:
  # 0 for a cluster without S3.
  replicas: 2
  # After SIGTERM, a gateway serves for this long, while Kubernetes takes it out of the Service.
  drainDelaySeconds: 5
  # Then its requests in progress get this long.
  drainSeconds: 25
  # A Secret of the type kubernetes.io/tls for HTTPS. Default: the gateway's cluster certificate, or HTTP without one.
  httpsSecret: ""
  # Further DNS names in the gateway's certificate from cert-manager.
  hosts: []
  service:
    type: ClusterIP
    port: 7480
    # For NodePort and LoadBalancer. Local keeps the client's address. With Cluster, aws:SourceIp sees a machine's address.
    externalTrafficPolicy: Local
    annotations: {}
  # Options of "holdfast s3", for example {workers: 4}.
  options: {}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
  env: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# Runs the replication rules and webhooks.
replicator:
  replicas: 0
  # Options of "holdfast replicator".
  options: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  env: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# Replaces meta and storage pods after a change, and waits while one of them is down.
updater:
  # false needs no Role. Kubernetes then replaces the pods, and may stop one while another is down.
  enabled: true
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  podAnnotations: {}
  podLabels: {}

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}
