"""Keel as the store of Kubernetes, and its Helm chart."""
