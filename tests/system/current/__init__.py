"""The newest releases of etcd's clients, and the tests of etcd and Kubernetes: ./run conformance --current."""
