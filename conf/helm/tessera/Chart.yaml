apiVersion: v2
name: tessera
description: A Redis-compatible in-memory server, as a single server, a failover group or a cluster
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, sentinel, cache, database]
