"""Members under faults and attacks. Many of these tests need root for network namespaces and mounts."""
