"""Moving data from and to etcd, and between clusters."""
