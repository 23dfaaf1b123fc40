# A failover group of three nodes on a bridge network:  docker compose -f conf/compose.group.yaml up -d
#
# Clients outside the network have two ways to the primary:
#   26379 to 26381   Sentinels for the name mymaster. They reply with one of the data ports, 6381 to 6383.
#   7381 to 7383     Each of these leads to the current primary.
# The ports are open to this machine only, unless you set:
#   TESSERA_BIND_IP    the address of this machine on which to open them
#   TESSERA_CLIENT_IP  the address that Sentinels give to clients on other machines
#   TESSERA_PASSWORD   the password of the data ports; set it whenever you set the two above
# A node is healthy when it is the primary or in sync with it. `down` keeps the data; `down -v` deletes it.
name: tessera-group

x-node: &node
  image: ${TESSERA_IMAGE:-tessera}
  restart: unless-stopped
  stop_grace_period: 30s
  environment: [TESSERA_PASSWORD, TESSERA_USER]
  healthcheck:
    test: ["CMD", "tessera-health", "ready"]
    interval: 2s
    timeout: 5s
    start_period: 60s
    retries: 5

# Sentinels give clients each other's sentinel-port, so it has the same number inside and outside of its container.
services:
  node-1:
    <<: *node
    hostname: node-1
    ports:
      - ${TESSERA_BIND_IP:-127.0.0.1}:6381:6379
      - ${TESSERA_BIND_IP:-127.0.0.1}:7381:6380
      - ${TESSERA_BIND_IP:-127.0.0.1}:26379:26379
    volumes: ["node-1:/data"]
    command: >-
      --failover-group mymaster --failover-group-members node-1:6379 node-2:6379 node-3:6379 --appendonly yes
      --sentinel-port 26379 --primary-port 6380
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6381

  node-2:
    <<: *node
    hostname: node-2
    ports:
      - ${TESSERA_BIND_IP:-127.0.0.1}:6382:6379
      - ${TESSERA_BIND_IP:-127.0.0.1}:7382:6380
      - ${TESSERA_BIND_IP:-127.0.0.1}:26380:26380
    volumes: ["node-2:/data"]
    command: >-
      --failover-group mymaster --failover-group-members node-1:6379 node-2:6379 node-3:6379 --appendonly yes
      --sentinel-port 26380 --primary-port 6380
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6382

  node-3:
    <<: *node
    hostname: node-3
    ports:
      - ${TESSERA_BIND_IP:-127.0.0.1}:6383:6379
      - ${TESSERA_BIND_IP:-127.0.0.1}:7383:6380
      - ${TESSERA_BIND_IP:-127.0.0.1}:26381:26381
    volumes: ["node-3:/data"]
    command: >-
      --failover-group mymaster --failover-group-members node-1:6379 node-2:6379 node-3:6379 --appendonly yes
      --sentinel-port 26381 --primary-port 6380
      --cluster-announce-client-ipv4 ${TESSERA_CLIENT_IP:-127.0.0.1} --cluster-announce-client-port 6383

volumes:
  node-1:
  node-2:
  node-3:
