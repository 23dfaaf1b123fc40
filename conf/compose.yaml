# Six nodes on a bridge network, three primaries with a replica each:  docker compose -f conf/compose.yaml up -d
#
# Clients outside the network use ports 6381 to 6386 of this machine and follow redirections, because nodes tell clients
# other addresses than they use among themselves. Both are for this machine alone unless told otherwise:
#   TESSERA_BIND_IP    where the ports are open, an address of this machine
#   TESSERA_CLIENT_IP  the address that clients on other machines, or in other containers, are told
#   TESSERA_PASSWORD   not to be forgotten then
#   TESSERA_CERTIFICATES  the full path of a folder with tls.crt, tls.key and ca.crt, which the user 999 can read: all links are TLS
# On each of the ports 7381 to 7386, the whole cluster looks like one standalone server.
# The nodes form the cluster by themselves, and replace a lost volume. With TESSERA_JOIN_SECRET they admit only nodes that know it.
# A node is healthy when the whole cluster is ok and the node in sync. `down` keeps the data; `down -v` deletes them.
# Addresses within the network are nobody's concern: the nodes find each other by name, also on another subnet.
name: tessera

# The folder has the same path in the containers. (Without one this is an empty volume.)
x-certificates: &certificates ${TESSERA_CERTIFICATES:-certificates}:${TESSERA_CERTIFICATES:-/certificates}:ro

x-node: &node
  image: ${TESSERA_IMAGE:-tessera}
  restart: unless-stopped
  stop_grace_period: 30s
  environment: [TESSERA_PASSWORD, TESSERA_USER, TESSERA_CERTIFICATES, TESSERA_JOIN_SECRET]  # as it is here
  healthcheck:
    test: ["CMD", "tessera-health", "ready"]
    interval: 2s
    timeout: 5s
    start_period: 60s
    retries: 5

services:
  node-1:
    <<: *node
    hostname: node-1
    ports: ["${TESSERA_BIND_IP:-127.0.0.1}:6381:6379", "${TESSERA_BIND_IP:-127.0.0.1}:7381:6380"]
    volumes: ["node-1:/data", *certificates]
    command: >-
      --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes --proxy-port 6380
      --cluster-announce-hostname node-1 --cluster-seeds node-1 node-2 node-3
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6381 --cluster-announce-client-tls-port 6381

  node-2:
    <<: *node
    hostname: node-2
    ports: ["${TESSERA_BIND_IP:-127.0.0.1}:6382:6379", "${TESSERA_BIND_IP:-127.0.0.1}:7382:6380"]
    volumes: ["node-2:/data", *certificates]
    command: >-
      --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes --proxy-port 6380
      --cluster-announce-hostname node-2 --cluster-seeds node-1 node-2 node-3
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6382 --cluster-announce-client-tls-port 6382

  node-3:
    <<: *node
    hostname: node-3
    ports: ["${TESSERA_BIND_IP:-127.0.0.1}:6383:6379", "${TESSERA_BIND_IP:-127.0.0.1}:7383:6380"]
    volumes: ["node-3:/data", *certificates]
    command: >-
      --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes --proxy-port 6380
      --cluster-announce-hostname node-3 --cluster-seeds node-1 node-2 node-3
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6383 --cluster-announce-client-tls-port 6383

  node-4:
    <<: *node
    hostname: node-4
    ports: ["${TESSERA_BIND_IP:-127.0.0.1}:6384:6379", "${TESSERA_BIND_IP:-127.0.0.1}:7384:6380"]
    volumes: ["node-4:/data", *certificates]
    command: >-
      --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes --proxy-port 6380
      --cluster-announce-hostname node-4 --cluster-seeds node-1 node-2 node-3
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6384 --cluster-announce-client-tls-port 6384

  node-5:
    <<: *node
    hostname: node-5
    ports: ["${TESSERA_BIND_IP:-127.0.0.1}:6385:6379", "${TESSERA_BIND_IP:-127.0.0.1}:7385:6380"]
    volumes: ["node-5:/data", *certificates]
    command: >-
      --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes --proxy-port 6380
      --cluster-announce-hostname node-5 --cluster-seeds node-1 node-2 node-3
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6385 --cluster-announce-client-tls-port 6385

  node-6:
    <<: *node
    hostname: node-6
    ports: ["${TESSERA_BIND_IP:-127.0.0.1}:6386:6379", "${TESSERA_BIND_IP:-127.0.0.1}:7386:6380"]
    volumes: ["node-6:/data", *certificates]
    command: >-
      --cluster-enabled yes --cluster-shards 3 --cluster-replicas-per-shard 1 --appendonly yes --proxy-port 6380
      --cluster-announce-hostname node-6 --cluster-seeds node-1 node-2 node-3
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6386 --cluster-announce-client-tls-port 6386

volumes:
  certificates:
  node-1:
  node-2:
  node-3:
  node-4:
  node-5:
  node-6:
