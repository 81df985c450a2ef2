# Turns the static pod that kubeadm writes for etcd into one that runs Keel. Give this directory to
# `kubeadm init` and `join` as --patches. See docs/guides/kubernetes.md.
- op: replace
  path: /spec/containers/0/image
  value: keel:0.1.0
- op: replace
  path: /spec/containers/0/command/0
  value: keeld
# Only root can read kubeadm's private keys and data directory, and the image has another user.
- op: add
  path: /spec/securityContext/runAsUser
  value: 0
