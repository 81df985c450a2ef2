# docs/kubernetes.md explains how to use this chart. RELEASE stands for the name of the release.

# Number of members. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

image:
  repository: keel
  tag: ""  # by default the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # such as [{name: registry}]

# More flags of keeld, such as [--quota-backend-bytes=3000000000].
extraArgs: []

# The volume of each member. Plan for twice the size of the data, and for 1 GiB of log.
storage:
  size: 10Gi
  className: ""  # by default the default class of the cluster

tls:
  # With false, you provide the secrets RELEASE-member, RELEASE-peer, RELEASE-root and RELEASE-client.
  create: true
  # Validity of the certificates. Each `helm upgrade` renews them; the CAs are valid for ten years.
  days: 1825

backup:
  # An existing PersistentVolumeClaim for the snapshots. Without one, there are no backups.
  claim: ""
  schedule: "17 3 * * *"
  # Number of snapshots to keep.
  keep: 7
  # An existing secret whose entry `key` encrypts the snapshots. By default they are not encrypted.
  keySecret: ""
  # A file in the claim, from which a new release with one replica takes its data.
  restore: ""

resources:
  requests:
    cpu: 100m
    memory: 512Mi

# By default the members prefer different nodes.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# The DNS domain of the Kubernetes cluster. It is part of the members' URLs, so do not change it later.
clusterDomain: cluster.local
