# See docs/guides/kubernetes.md. Unknown names are refused, so that a typing error cannot go unnoticed.

# standalone: one server. replication: a failover group. cluster: shards with replicas. It cannot be changed later.
architecture: standalone

# replication: the number of pods, the primary included. At least 3; an odd number is best.
replicaCount: 3

cluster:
  shards: 3
  replicasPerShard: 1
  # Adds the Service NAME-proxy, on which the whole cluster looks like one standalone server.
  proxy: false
  # Key prefixes that act as hash tags, such as ["bull:*:"]. They cannot be changed later. See docs/reference/hash-prefixes.md.
  hashPrefixes: []

# A pod that does not respond for this long is replaced as the primary.
nodeTimeoutMilliseconds: 5000

synchronousReplication:
  # A write is acknowledged when the primary and all replicas that are in sync have it. With persistence, it is on their disks.
  enabled: false
  # Writes are refused while fewer replicas are in sync. With one replica per shard, 1 refuses writes while either pod restarts.
  minReplicas: 1

image:
  registry: ""
  repository: tessera
  tag: ""  # default: the chart's appVersion
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []  # such as [{name: registry}]
global:
  imageRegistry: ""

# Running pods apply changed passwords, permissions and users within about two minutes. Naming another Secret restarts them.
auth:
  enabled: true
  # Without this and without existingSecret, a password is generated once and kept.
  password: ""
  # Clients may also use this one. Set it while they move to a new password.
  previousPassword: ""
  # A Secret that has the password, and optionally the key previous-password.
  existingSecret: ""
  existingSecretPasswordKey: password
  # The ACL rules of the user default, such as "~* &* +@all -flushall -config".
  permissions: "~* &* +@all"
  # Whether Sentinel clients need the password too.
  sentinel: true
  # More users. Each has a password here, or else a key in usersExistingSecret: passwordKey, by default the user's name.
  #   reader: {permissions: "~* &* +@read +@connection", password: ...}
  aclUsers: {}
  usersExistingSecret: ""
  # A Secret whose key "password" the pods use among themselves. It should be long and random. By default it is generated once and kept.
  nodesExistingSecret: ""

tls:
  # Encrypts all connections, except those to the metrics port. The certificate must be valid for servers and for clients.
  enabled: false
  existingSecret: ""
  certFilename: tls.crt
  certKeyFilename: tls.key
  certCAFilename: ca.crt
  # Whether clients must present a certificate.
  authClients: true

# replication: the port for clients that support Redis Sentinel.
sentinel:
  enabled: true
  masterSet: mymaster  # It cannot be changed later.

# Lines for the server's configuration file, such as "maxmemory-policy allkeys-lru". Running pods apply the options that CONFIG SET
# can change. A change to another option restarts them.
extraConfig: ""

persistence:
  # Without it, the data is only in memory.
  enabled: true
  size: 8Gi
  storageClass: ""  # default: the cluster's default class
  accessModes: [ReadWriteOnce]
  # standalone: use this claim instead of a new one.
  existingClaim: ""

tiering:
  # Moves cold values to a scratch volume when the memory is full. It should be a local SSD. It does not replace persistence.
  enabled: false
  # For each pod, in Mi, Gi or Ti. Values can fill about two thirds of it.
  size: 16Gi
  # emptyDir uses the machine's own disk. ephemeral uses a claim that is created and deleted with the pod.
  volume: emptyDir
  storageClass: ""  # ephemeral; default: the cluster's default class

# maxmemory is 75% of the memory limit. Kubernetes also takes the limit as the request, unless you set one.
resources:
  requests: {cpu: 100m}
  limits: {memory: 1Gi}

# The Service for clients. For standalone and replication, NodePort or LoadBalancer gives access from outside.
service:
  type: ClusterIP
  port: 6379
  nodePort: 0  # 0: Kubernetes chooses
  annotations: {}
  loadBalancerSourceRanges: []  # also for the load balancers of externalAccess

# cluster: access from outside. Each pod gets a Service, and all clients are redirected to those.
externalAccess:
  enabled: false
  type: NodePort  # or LoadBalancer
  # NodePort: pod N has this port + N.
  firstNodePort: 30000
  # One IPv4 or IPv6 address for each pod. LoadBalancer needs them. For NodePort, the default is the address of the pod's machine.
  addresses: []
  # With `helm template` or Argo CD, set this to the old number of pods while you scale in. The leaving pods then keep their Services.
  minServices: 0
  annotations: {}

backup:
  enabled: false
  # The PersistentVolumeClaim that keeps the backups. Create it yourself, so that it outlives the release.
  existingClaim: ""
  # Keep the backups here instead, such as s3://BUCKET/PATH or rclone:REMOTE:PATH.
  objectStore: ""
  # A Secret with the store's variables, such as AWS_ACCESS_KEY_ID or RCLONE_CONFIG_REMOTE_TYPE.
  existingSecret: ""
  schedule: "0 3 * * *"
  timeZone: ""  # of the schedule, such as Europe/Dublin; default: that of the Kubernetes control plane
  suspend: false
  keep: 7
  # Continue the backups of earlier servers whose volumes are lost. Without persistence, this is always on.
  acceptNewSource: false
  # A backup fails after this time, so that it cannot block the later ones.
  timeoutSeconds: 21600
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # Also record all changes, so that any second can be restored.
  follow:
    enabled: false
    snapshotEvery: 6h
    retention: 3d
  # What `kubectl create job --from=cronjob/NAME-restore` does.
  restore:
    from: ""  # the name of a backup; default: the newest
    until: ""  # a time that backup.follow has recorded, such as 2026-03-01T14:02:59Z
    overwrite: false  # delete the present data first
    force: false  # see `tessera-cluster restore --accept-risks`

# Copy another deployment into this release, and follow its changes until the cut-over.
copy:
  from: ""  # such as rediss://user@old.example.com:6379
  # A Secret with the source's password in the key `password`. Its files are in /source.
  existingSecret: ""
  psyncCommand: ""
  writable: false  # for other clients, before the cut-over
  overwrite: false  # replace the present data
  # Such as [--match, "user:*", --from-cacert, /source/ca.crt]. The copy and the cut-over each get their options; --force is the copy's.
  extraArguments: []
  # `kubectl create job --from=cronjob/NAME-cutover` ends the copy without any check, as after the loss of the source.
  forceCutOver: false
  resources:
    requests: {cpu: 100m, memory: 128Mi}

metrics:
  # These two need the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
  # A ConfigMap that Grafana's dashboard loader finds by its labels.
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}

# replication and cluster
pdb:
  enabled: true
  maxUnavailable: 1
  # Whether pods that are not ready may be evicted. Default: AlwaysAllow with persistence, and IfHealthyBudget without.
  unhealthyPodEvictionPolicy: ""

networkPolicy:
  # Only the release's own pods can then reach the bus port.
  enabled: false
  # false: clients need the label NAME-client=true, or an entry in clientsFrom.
  allowExternal: true
  clientsFrom: []  # peers, as in the "from" of a NetworkPolicy
  metricsFrom: []  # default: everybody

affinity: {}
nodeSelector: {}
tolerations: []
# Default: spread over zones and machines where possible. An entry without labelSelector gets that of the release's servers.
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
priorityClassName: ""
serviceAccountName: ""  # its token is not mounted

# These meet the Pod Security Standard "restricted".
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# OpenShift assigns the user and the group itself, so the IDs 999 are left out there. auto detects it; always and never do not.
adaptToOpenShift: auto

livenessProbe: {initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6, terminationGracePeriodSeconds: 120}
readinessProbe: {periodSeconds: 3, timeoutSeconds: 3, failureThreshold: 2}

# The longest that a pod may take to move its data away when you scale in. Raise it first if that may take more than half of it.
drainTimeoutSeconds: 3600
# A server that has not exited this long after SIGTERM is killed.
stopTimeoutSeconds: 120

# The chart refuses upgrades that would lose data, get stuck or have an invalid option, and says why. Set this to go ahead anyway, and reset it afterwards.
skipUpgradeChecks: false

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
commonLabels: {}
# For the servers' pods.
podLabels: {}
podAnnotations: {}
# For the pods of backups, restores, the check before an upgrade, and `helm test`.
jobLabels: {}
jobAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
