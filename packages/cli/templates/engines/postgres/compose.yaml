# Only the database, for `npm start`:
#
#   docker compose up --wait database
#
# The database and two nodes:
#
#   [ -f .env ] || printf 'TROUPE_SECRET=%s\nCONSOLE_TOKEN=%s\n' $(openssl rand -hex 32) $(openssl rand -hex 32) > .env
#   docker compose up --build
x-node: &node
  build: .
  restart: always
  stop_grace_period: 75s
  depends_on:
    database: { condition: service_healthy }
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s
x-environment: &environment
  HOST: 0.0.0.0
  DATABASE_URL: postgres://bank:${DATABASE_PASSWORD:-bank}@database:5432/bank
  TROUPE_SECRET: ${TROUPE_SECRET:-} # a node does not start without it
  CONSOLE_PORT: '8080'
  CONSOLE_TOKEN: ${CONSOLE_TOKEN:-}

services:
  database:
    image: postgres:15
    restart: always
    environment:
      POSTGRES_USER: bank
      POSTGRES_PASSWORD: ${DATABASE_PASSWORD:-bank}
    healthcheck:
      # Over TCP, because the image first runs a temporary server that has only a socket file.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, bank]
      interval: 2s
      start_period: 60s
    volumes: ['database:/var/lib/postgresql/data']
    ports: ['127.0.0.1:5432:5432']
  a:
    <<: *node
    environment: { <<: *environment, NAME: a, ADVERTISE: 'ws://a:7001' }
    ports: ['127.0.0.1:8080:8080'] # the dashboard
  b:
    <<: *node
    environment: { <<: *environment, NAME: b, ADVERTISE: 'ws://b:7001' }

volumes: { database: {} }
