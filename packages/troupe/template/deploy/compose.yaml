# Three nodes and PostgreSQL. Put POSTGRES_PASSWORD, TROUPE_SECRET and TROUPE_TOKEN into deploy/.env
# (openssl rand -hex 32 for each), then run: docker compose -f deploy/compose.yaml up --build
# The name also selects the database's volume, so keep it unique on this machine.
name: shop
services:
  app:
    build: ..
    deploy:
      replicas: 3
    ports: ['127.0.0.1:7070-7072:7070']
    environment:
      TROUPE_STORE: postgres://app:${POSTGRES_PASSWORD:?}@postgres/app
      TROUPE_SECRET: ${TROUPE_SECRET:?}
      TROUPE_TOKEN: ${TROUPE_TOKEN:?}
    # A node that its cluster has downed exits, and must be started again.
    restart: unless-stopped
    stop_grace_period: 120s
    healthcheck:
      test:
        [
          CMD,
          node,
          -e,
          "fetch('http://127.0.0.1:7070/_troupe/ready').then((r) => process.exit(r.ok ? 0 : 1))",
        ]
      interval: 5s
      start_period: 30s
    depends_on:
      postgres:
        condition: service_healthy
  postgres:
    image: postgres:17
    environment:
      # Do not name the role troupe: your own SQL would then use Troupe's schema.
      POSTGRES_USER: app
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?}
    volumes: ['postgres:/var/lib/postgresql/data']
    restart: unless-stopped
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, app]
      interval: 2s
      start_period: 30s
volumes:
  postgres:
