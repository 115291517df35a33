# Three nodes on one machine:
#
#   export TROUPE_SECRET=$(openssl rand -hex 32) CONSOLE_TOKEN=$(openssl rand -hex 32)
#   docker compose -f deploy/compose.yaml up --build
#
# Rolling update, which waits until each node is healthy:
#
#   for node in a b c; do docker compose -f deploy/compose.yaml up --build --wait --no-deps $node; done
name: seats

x-node: &node
  build: ..
  restart: always
  stop_grace_period: 75s
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s
x-environment: &environment
  HOST: 0.0.0.0
  SEEDS: ws://a:7001,ws://b:7001,ws://c:7001
  TROUPE_SECRET: ${TROUPE_SECRET:?}
  CONSOLE_PORT: '8080'
  CONSOLE_TOKEN: ${CONSOLE_TOKEN:?}

services:
  a:
    <<: *node
    environment: { <<: *environment, NAME: a, ADVERTISE: 'ws://a:7001' }
    volumes: ['data-a:/app/data']
    ports: ['127.0.0.1:8080:8080'] # the dashboard
  b:
    <<: *node
    environment: { <<: *environment, NAME: b, ADVERTISE: 'ws://b:7001' }
    volumes: ['data-b:/app/data']
  c:
    <<: *node
    environment: { <<: *environment, NAME: c, ADVERTISE: 'ws://c:7001' }
    volumes: ['data-c:/app/data']

volumes: { data-a: {}, data-b: {}, data-c: {} }
