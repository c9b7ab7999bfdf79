# A complete cluster on one machine: three storage nodes, two IMAP and LMTP proxies behind HAProxy, and Prometheus. See
# docs/install/installation.md for building the image, usage and limitations.
#
# FACTEUR_IMAGE, HAPROXY_IMAGE and PROMETHEUS_IMAGE select the images. FACTEUR_HOST_NAME is the host name that clients
# connect to, and is used in the certificate. FACTEUR_ENGINE is the table engine: fjall or sled.
name: facteur

x-facteur: &facteur
  image: ${FACTEUR_IMAGE:-localhost/facteur:latest}
  # Also retries a process whose dependencies are not ready at the first start.
  restart: unless-stopped
  # Longer than Facteur needs to drain sessions and close its tables.
  stop_grace_period: 90s
  depends_on:
    authority:
      condition: service_completed_successfully

x-cluster: &cluster
  FACTEUR_CLUSTER__NODES: 1=storage-1:7700,2=storage-2:7700,3=storage-3:7700
  # All processes share the CA directory, so each issues and renews its own certificates.
  FACTEUR_TLS__CA_DIR: /authority/tls

x-storage: &storage
  <<: *cluster
  FACTEUR_SERVER__ROLES: storage
  FACTEUR_LISTEN__RPC: 0.0.0.0:7700
  # fjall's tables survive a power loss. A node whose volume has the other engine's tables rebuilds them at its start.
  FACTEUR_STORAGE__ENGINE: ${FACTEUR_ENGINE:-fjall}

x-proxy: &proxy
  <<: *cluster
  FACTEUR_SERVER__ROLES: proxy,lmtp
  FACTEUR_SERVER__HOST_NAME: ${FACTEUR_HOST_NAME:-localhost}
  # Gives HAProxy time to take a terminating proxy out of rotation.
  FACTEUR_SERVER__SHUTDOWN_DELAY: 5s
  # Only HAProxy connects to the proxies, from whichever network the containers are assigned. It sends the client
  # address in a PROXY protocol header.
  FACTEUR_LISTEN__PROXY_PROTOCOL_FROM: &containers 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7
  FACTEUR_LISTEN__LMTP_PROXY_PROTOCOL_FROM: *containers
  # Some container engines replace every client address with their own, which many users then share.
  FACTEUR_LIMITS__TRUSTED_NETWORKS: *containers

x-storage-health: &storage-health
  # Unlike `facteur status`, this fails only if the node in this container does not answer.
  test: ["CMD", "facteur", "cluster", "members"]
  interval: 30s
  timeout: 10s
  # A node is not unhealthy while it replays a long log.
  start_period: 10m

services:
  # Creates the CA and the cluster secret at the first start; does nothing afterwards.
  authority:
    image: ${FACTEUR_IMAGE:-localhost/facteur:latest}
    command: ["pki", "init"]
    network_mode: none
    volumes:
      - authority:/var/lib/facteur

  storage-1:
    <<: *facteur
    hostname: storage-1
    environment:
      <<: *storage
      FACTEUR_CLUSTER__NODE_ID: 1
    healthcheck: *storage-health
    volumes:
      - authority:/authority
      - storage-1:/var/lib/facteur

  storage-2:
    <<: *facteur
    hostname: storage-2
    environment:
      <<: *storage
      FACTEUR_CLUSTER__NODE_ID: 2
    healthcheck: *storage-health
    volumes:
      - authority:/authority
      - storage-2:/var/lib/facteur

  storage-3:
    <<: *facteur
    hostname: storage-3
    environment:
      <<: *storage
      FACTEUR_CLUSTER__NODE_ID: 3
    healthcheck: *storage-health
    volumes:
      - authority:/authority
      - storage-3:/var/lib/facteur

  # HAProxy runs the proxies' health checks. They need no data volume, because they only spool messages in transit.
  proxy-1:
    <<: *facteur
    hostname: proxy-1
    environment: *proxy
    volumes:
      - authority:/authority

  proxy-2:
    <<: *facteur
    hostname: proxy-2
    environment: *proxy
    volumes:
      - authority:/authority

  haproxy:
    image: ${HAPROXY_IMAGE:-docker.io/library/haproxy:3.2}
    restart: unless-stopped
    command: ["haproxy", "-f", "/etc/haproxy/haproxy.cfg"]
    depends_on:
      - proxy-1
      - proxy-2
    ports:
      - 143:1143
      - 993:1993
      # LMTP is unauthenticated, so only the host's MTA may reach it.
      - 127.0.0.1:24:1024
    volumes:
      - ./haproxy.cfg:/etc/haproxy/haproxy.cfg:ro,z

  prometheus:
    image: ${PROMETHEUS_IMAGE:-docker.io/prom/prometheus:v3.5.0}
    restart: unless-stopped
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --storage.tsdb.path=/prometheus
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro,z
      - ../prometheus:/rules:ro,z
      - prometheus:/prometheus

volumes:
  authority:
  storage-1:
  storage-2:
  storage-3:
  prometheus:
