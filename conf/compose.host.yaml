# Six nodes on the host's network, ports 6381 to 6386:  docker compose -f conf/compose.host.yaml up -d
#
# Clients on other machines need this machine's address:  TESSERA_IP=192.0.2.10 docker compose ...
# The nodes listen at that address only, and to everybody there: with more than 127.0.0.1 set TESSERA_PASSWORD as well.
# Should that address change, `down`, and `up` with the new one: the nodes find each other at it by the seeds below.
# TESSERA_CERTIFICATES is the full path of a folder with tls.crt, tls.key and ca.crt, which the user 999 can read: all links are TLS.
# On each of the ports 7381 to 7386, the whole cluster looks like one standalone server.
# The nodes form the cluster by themselves, and replace a lost volume. With TESSERA_JOIN_SECRET they admit only nodes that know it.
# A node is healthy when the whole cluster is ok and the node in sync. `down` keeps the data; `down -v` deletes them.
name: tessera-host

# The folder has the same path in the containers. (Without one this is an empty volume.)
x-certificates: &certificates ${TESSERA_CERTIFICATES:-certificates}:${TESSERA_CERTIFICATES:-/certificates}:ro

x-node: &node
  image: ${TESSERA_IMAGE:-tessera}
  restart: unless-stopped
  stop_grace_period: 30s
  network_mode: host
  healthcheck:
    test: ["CMD", "tessera-health", "ready"]
    interval: 2s
    timeout: 5s
    start_period: 60s
    retries: 5

services:
  node-1:
    <<: *node
    volumes: ["node-1:/data", *certificates]
    environment: [TESSERA_PORT=6381, TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as they are here
    command: >-
      --bind ${TESSERA_IP:-127.0.0.1} --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes
      --cluster-announce-ip ${TESSERA_IP:-127.0.0.1} --proxy-port 7381
      --cluster-seeds ${TESSERA_IP:-127.0.0.1}:6381 ${TESSERA_IP:-127.0.0.1}:6382 ${TESSERA_IP:-127.0.0.1}:6383

  node-2:
    <<: *node
    volumes: ["node-2:/data", *certificates]
    environment: [TESSERA_PORT=6382, TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as they are here
    command: >-
      --bind ${TESSERA_IP:-127.0.0.1} --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes
      --cluster-announce-ip ${TESSERA_IP:-127.0.0.1} --proxy-port 7382
      --cluster-seeds ${TESSERA_IP:-127.0.0.1}:6381 ${TESSERA_IP:-127.0.0.1}:6382 ${TESSERA_IP:-127.0.0.1}:6383

  node-3:
    <<: *node
    volumes: ["node-3:/data", *certificates]
    environment: [TESSERA_PORT=6383, TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as they are here
    command: >-
      --bind ${TESSERA_IP:-127.0.0.1} --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes
      --cluster-announce-ip ${TESSERA_IP:-127.0.0.1} --proxy-port 7383
      --cluster-seeds ${TESSERA_IP:-127.0.0.1}:6381 ${TESSERA_IP:-127.0.0.1}:6382 ${TESSERA_IP:-127.0.0.1}:6383

  node-4:
    <<: *node
    volumes: ["node-4:/data", *certificates]
    environment: [TESSERA_PORT=6384, TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as they are here
    command: >-
      --bind ${TESSERA_IP:-127.0.0.1} --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes
      --cluster-announce-ip ${TESSERA_IP:-127.0.0.1} --proxy-port 7384
      --cluster-seeds ${TESSERA_IP:-127.0.0.1}:6381 ${TESSERA_IP:-127.0.0.1}:6382 ${TESSERA_IP:-127.0.0.1}:6383

  node-5:
    <<: *node
    volumes: ["node-5:/data", *certificates]
    environment: [TESSERA_PORT=6385, TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as they are here
    command: >-
      --bind ${TESSERA_IP:-127.0.0.1} --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes
      --cluster-announce-ip ${TESSERA_IP:-127.0.0.1} --proxy-port 7385
      --cluster-seeds ${TESSERA_IP:-127.0.0.1}:6381 ${TESSERA_IP:-127.0.0.1}:6382 ${TESSERA_IP:-127.0.0.1}:6383

  node-6:
    <<: *node
    volumes: ["node-6:/data", *certificates]
    environment: [TESSERA_PORT=6386, TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as they are here
    command: >-
      --bind ${TESSERA_IP:-127.0.0.1} --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes
      --cluster-announce-ip ${TESSERA_IP:-127.0.0.1} --proxy-port 7386
      --cluster-seeds ${TESSERA_IP:-127.0.0.1}:6381 ${TESSERA_IP:-127.0.0.1}:6382 ${TESSERA_IP:-127.0.0.1}:6383

volumes:
  certificates:
  node-1:
  node-2:
  node-3:
  node-4:
  node-5:
  node-6:
