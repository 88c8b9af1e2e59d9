# Three nodes that keep their data, and go on without any one of them:
#
#   docker compose -f docker/compose.yml up -d
#
# Clients of this machine use port 6379, 6380 or 6381; the page is at http://localhost:8379. Set
# REDIS_PASSWORD before you publish the ports to other machines.
#
# If you add `mem_limit` and `--maxmemory`, make the limit at least 1.25 times `maxmemory` plus 64 MiB, and
# 64 KiB more for each busy connection beyond a hundred.
name: quorate

x-node: &node
  build: {context: .., dockerfile: docker/Dockerfile}
  command: [--cluster-name, compose, --cluster-seeds, "one:6379", "two:6379", "three:6379"]
  environment:
    REDIS_PASSWORD: ${REDIS_PASSWORD:-}
  restart: unless-stopped
  stop_grace_period: 1m

# A node whose volume is lost takes its former place in the cluster by its hostname, so each service has a fixed one.
services:
  one:
    <<: *node
    hostname: one
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8379:8379"]
    volumes: ["one:/data"]
  two:
    <<: *node
    hostname: two
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8380:8379"]
    volumes: ["two:/data"]
  three:
    <<: *node
    hostname: three
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8381:8379"]
    volumes: ["three:/data"]

volumes:
  one:
  two:
  three:
