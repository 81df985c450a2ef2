apiVersion: v2
name: keel
description: A cluster of Keel, a replicated key-value store with etcd's v3 API
version: 0.1.0
appVersion: 0.1.0
