# Makes the cluster of docker-compose.yml secure: mutual TLS between nodes, and TLS and a key for clients. Usage:
# docs/operating/install.md#docker.
#   docker compose -f docker-compose.yml -f deploy/compose-secure.yml up --build --detach

x-node: &node
  image: holdfast_secure
  depends_on:
    certificates:
      condition: service_completed_successfully
  environment: &environment
    HOLDFAST_TLS_CA: /certs/ca.pem
    HOLDFAST_TLS_CERT: /certs/node.pem
    HOLDFAST_TLS_KEY: /certs/node.key
    # For `holdfast` in the container.
    HOLDFAST_CA: /certs/ca.pem
    HOLDFAST_S3_ENDPOINT: https://127.0.0.1:7480

x-meta: &meta
  <<: *node
  environment:
    <<: *environment
    HOLDFAST_MASTER_KEY_FILE: /certs/master.key

services:
  certificates:
    # It runs first, so it builds the image for the others.
    image: holdfast_secure
    build:
      context: .
      dockerfile: deploy/Dockerfile
    entrypoint: ["compose-certificates"]
    command: ["meta/m1", "meta/m2", "meta/m3", "storage/s1", "storage/s2", "storage/s3", "storage/s4", "gateway/gateway"]
    user: "0"
    network_mode: none
    tmpfs: /data
    volumes:
      - authority:/authority
      - secrets:/secrets
      - m1-certs:/nodes/m1
      - m2-certs:/nodes/m2
      - m3-certs:/nodes/m3
      - s1-certs:/nodes/s1
      - s2-certs:/nodes/s2
      - s3-certs:/nodes/s3
      - s4-certs:/nodes/s4
      - gateway-certs:/nodes/gateway
      - console-certs:/nodes/console
  m1:
    <<: *meta
    # docker-compose.yml has m1 build an image too, and container engines refuse concurrent builds of one name.
    image: holdfast
    volumes: ["m1-certs:/certs:ro"]
  m2:
    <<: *meta
    volumes: ["m2-certs:/certs:ro"]
  m3:
    <<: *meta
    volumes: ["m3-certs:/certs:ro"]
  s1:
    <<: *node
    volumes: ["s1-certs:/certs:ro"]
  s2:
    <<: *node
    volumes: ["s2-certs:/certs:ro"]
  s3:
    <<: *node
    volumes: ["s3-certs:/certs:ro"]
  s4:
    <<: *node
    volumes: ["s4-certs:/certs:ro"]
  gateway:
    <<: *node
    # One certificate identifies the gateway to the cluster and to its clients, who trust ca.pem.
    command: ["s3", "--listen", "0.0.0.0:7480", "--grpc-listen", "0.0.0.0:7481", "--drain", "10s", "--cert", "/certs/node.pem", "--cert-key", "/certs/node.key", "--tls-cert", "/certs/node.pem", "--tls-key", "/certs/node.key"]
    environment:
      HOLDFAST_CA: /certs/ca.pem
      HOLDFAST_S3_ENDPOINT: https://127.0.0.1:7480
    volumes: ["gateway-certs:/certs:ro"]
  console:
    <<: *node
    command: ["console", "--listen", "0.0.0.0", "--port", "7490", "--tls-cert", "/certs/node.pem", "--tls-key", "/certs/node.key"]
    environment:
      HOLDFAST_CA: /certs/ca.pem
      HOLDFAST_S3_ENDPOINT: https://127.0.0.1:7480
    volumes: ["console-certs:/certs:ro"]
    healthcheck:
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/7490"]

volumes:
  authority:
  m1-certs:
  m2-certs:
  m3-certs:
  s1-certs:
  s2-certs:
  s3-certs:
  s4-certs:
  gateway-certs:
  console-certs:
