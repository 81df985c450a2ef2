"""etcd's clients. With `--program keeld=etcd` these tests run against etcd, which shows whether they are right."""
