# Traces of the cluster in docker-compose.yml, in Jaeger at http://127.0.0.1:16686 (docs/operating/monitoring.md#traces). Run `npm ci` first,
# because the SDK is mounted from node_modules:
#   docker compose -f docker-compose.yml -f deploy/compose-traces.yml up --build --detach

x-traced: &traced
  environment:
    NODE_OPTIONS: --import /tracing/tracing.mjs
    OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  volumes:
    - ./deploy/tracing.mjs:/tracing/tracing.mjs:ro
    - ./node_modules/@opentelemetry:/tracing/node_modules/@opentelemetry:ro

services:
  m1: *traced
  m2: *traced
  m3: *traced
  s1: *traced
  s2: *traced
  s3: *traced
  s4: *traced
  gateway: *traced
  console: *traced
  jaeger:
    image: jaegertracing/jaeger:2.5.0
    restart: unless-stopped
    ports:
      - 127.0.0.1:16686:16686
      - 127.0.0.1:4318:4318
