# Three nodes on one machine. Run from the repository root:
#
#   echo "CHRONIK_RAFT_SECRET=$(openssl rand -hex 32)" > packaging/.env
#   docker compose --file packaging/compose.yaml up --build --wait
#
# Clients on this machine bootstrap at 127.0.0.1:9092. Each broker advertises a single address, and inside another
# container 127.0.0.1 refers to that container. To serve other containers and machines too, set HOST_ADDRESS to this
# machine's network address. The nodes authenticate each other; clients are not authenticated.
name: chronik

x-node: &node
  image: chronik
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  # A node plans with the memory of its container.
  mem_limit: 1g
  ulimits:
    nofile: 100000

x-environment: &environment
  # Each entry is host:kafka_port:raft_port. Node ids are assigned in order from 1.
  CHRONIK_CLUSTER_PEERS: node1:9092:5001,node2:9092:5001,node3:9092:5001
  CHRONIK_RAFT_ADDR: 0.0.0.0:5001
  CHRONIK_RAFT_SECRET: ${CHRONIK_RAFT_SECRET:?set it in packaging/.env to the output of openssl rand -hex 32}

services:
  node1:
    <<: *node
    # Only this service builds the image, because parallel builds of one tag can fail with "already exists".
    build:
      context: ..
      dockerfile: packaging/Dockerfile
    environment:
      <<: *environment
      CHRONIK_NODE_ID: 1
      CHRONIK_ADVERTISED_ADDR: ${HOST_ADDRESS:-127.0.0.1}:9092
    ports:
      - ${HOST_ADDRESS:-127.0.0.1}:9092:9092
    volumes:
      - node1:/var/lib/chronik

  node2:
    <<: *node
    environment:
      <<: *environment
      CHRONIK_NODE_ID: 2
      CHRONIK_ADVERTISED_ADDR: ${HOST_ADDRESS:-127.0.0.1}:9093
    ports:
      - ${HOST_ADDRESS:-127.0.0.1}:9093:9092
    volumes:
      - node2:/var/lib/chronik

  node3:
    <<: *node
    environment:
      <<: *environment
      CHRONIK_NODE_ID: 3
      CHRONIK_ADVERTISED_ADDR: ${HOST_ADDRESS:-127.0.0.1}:9094
    ports:
      - ${HOST_ADDRESS:-127.0.0.1}:9094:9092
    volumes:
      - node3:/var/lib/chronik

volumes:
  node1:
  node2:
  node3:
