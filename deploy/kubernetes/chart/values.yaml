# docs/guides/kubernetes.md explains how to use this chart. RELEASE stands for the name of the release.

# Number of members. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

image:
  repository: keel
  tag: ""  # by default the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # such as [{name: registry}]

# More flags of keeld, such as [--quota-backend-bytes=3000000000].
extraArgs: []
# More variables, such as [{name: HTTPS_PROXY, value: "http://proxy:3128"}].
extraEnv: []

# The volume of each member. Plan for three times the size of the data and 1 GiB of log, or ask
# `keelctl plan`. Rehearsals of a restore need 1.5 times the size of the data as free space.
storage:
  size: 10Gi
  className: ""  # by default the default class of the cluster

tls:
  # With false, you provide the secrets RELEASE-member, RELEASE-peer, RELEASE-root and RELEASE-client,
  # and RELEASE-feed if the feed runs.
  create: true
  # Validity of the certificates. Each `helm upgrade` renews them; the CAs are valid for ten years.
  days: 1825

# Only members reach the peer port. Both lists have the form of `from` in a NetworkPolicy, such as
# [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}].
networkPolicy:
  create: true
  clients: []  # may reach the client port, which needs a certificate; by default everyone
  metrics: []  # may reach the metrics ports of the members and the feed, which need none; by default only the kubelet

# The archive receives every write, so that any moment can be restored.
# Except for keySecret, these are first values: change them later with `keelctl settings set`.
archive:
  address: ""  # such as s3://bucket/keel; without one, there is no archive
  # An existing secret whose entry `key` encrypts the archive. By default it is not encrypted.
  keySecret: ""
  retention: 168h  # any moment of this time can be restored
  dailyBases: 30  # beyond that, one moment a day for this many days
  rehearsalInterval: 24h  # 0 switches the rehearsals off

# If the volumes of all members are empty, they restore this backup. Otherwise it has no effect.
restore:
  from: ""  # usually archive.address; archive.keySecret decrypts it
  time: ""  # such as 2026-11-21T12:00:00Z; by default the newest moment

# After the loss of a majority: the pod whose volume has survived, and the id of the lost cluster, such as
# keel-0/8e9e05c52164694d. `keelctl restore --dry-run` prints both. The new cluster has another id, so this can stay.
recover: ""
# Recovers although the archive cannot be read, or another refusal applies, like `keelctl restore --force`.
recoverByForce: false

# The service that has the archive.
s3:
  endpoint: ""  # by default AWS
  region: ""
  addressingStyle: ""  # path or virtual
  # An existing secret whose entry `credentials` has the format of ~/.aws/credentials.
  credentialsSecret: ""
  # An existing secret whose entry `ca.crt` is the CA of the endpoint. By default public CAs are trusted.
  caSecret: ""

# With true, the members get the service account RELEASE, whose role can replace s3.credentialsSecret.
serviceAccount:
  create: false
  annotations: {}  # such as {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/keel"}

# Snapshots in a volume, for clusters without S3.
backup:
  # An existing PersistentVolumeClaim for the snapshots. Without one, none are saved.
  claim: ""
  schedule: "17 3 * * *"
  # Number of snapshots to keep.
  keep: 7
  # An existing secret whose entry `key` encrypts the snapshots. By default they are not encrypted.
  keySecret: ""
  # A file in the claim, from which a new release with one replica takes its data.
  restore: ""

# The feed keeps tables in PostgreSQL equal to Keel's. It runs only if you name tables.
feed:
  tables: []  # such as [orders, payment/invoices]
  to: ""  # such as postgresql://feed@db.example/reports, without the password
  schema: keel  # each cluster needs its own
  # An existing secret whose entry `password` is that of the user in PostgreSQL.
  passwordSecret: ""
  # An existing secret whose entry `ca.crt` is the CA of PostgreSQL. With it, the feed insists on TLS, and checks the server's name.
  caSecret: ""
  # After a restore: the id that the feed's log names. It accepts only that cluster, so it can stay.
  acceptCluster: ""
  extraEnv: []  # more variables, such as libpq's [{name: PGSSLMODE, value: require}]
  podAnnotations: {}
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 512Mi

# A member keeps to the memory limit of its container. Give it more for millions of keys or thousands of clients.
resources:
  requests:
    cpu: 100m
    memory: 512Mi
  limits:
    memory: 512Mi

# By default the members prefer different nodes.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# The DNS domain of the Kubernetes cluster. It is part of the members' URLs, so do not change it later.
clusterDomain: cluster.local
