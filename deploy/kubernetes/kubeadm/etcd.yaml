# Keel as the static pod /etc/kubernetes/manifests/etcd.yaml of the node cp1 at 10.0.0.1. kubeadm 1.34
# writes this manifest with the patch in patches/. To use it without the patch, replace the name and
# the address. The pod and its labels keep etcd's name, because kubeadm finds the members by them.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels:
    component: etcd
    tier: control-plane
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.1:2379
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    runAsUser: 0
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: etcd
      image: keel:0.1.0
      imagePullPolicy: IfNotPresent
      command:
        - keeld
        - --advertise-client-urls=https://10.0.0.1:2379
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --client-cert-auth=true
        - --data-dir=/var/lib/etcd
        - --feature-gates=InitialCorruptCheck=true
        - --initial-advertise-peer-urls=https://10.0.0.1:2380
        - --initial-cluster=cp1=https://10.0.0.1:2380
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --listen-peer-urls=https://10.0.0.1:2380
        - --name=cp1
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-client-cert-auth=true
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --snapshot-count=10000
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --watch-progress-notify-interval=5s
      ports:
        - {name: probe-port, containerPort: 2381, protocol: TCP}
      startupProbe:
        httpGet: {scheme: HTTP, host: 127.0.0.1, port: probe-port, path: /readyz}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 24
      livenessProbe:
        httpGet: {scheme: HTTP, host: 127.0.0.1, port: probe-port, path: /livez}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {scheme: HTTP, host: 127.0.0.1, port: probe-port, path: /readyz}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      resources:
        requests: {cpu: 100m, memory: 100Mi}
      volumeMounts:
        - {name: etcd-data, mountPath: /var/lib/etcd}
        - {name: etcd-certs, mountPath: /etc/kubernetes/pki/etcd}
  volumes:
    - name: etcd-certs
      hostPath: {path: /etc/kubernetes/pki/etcd, type: DirectoryOrCreate}
    - name: etcd-data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
