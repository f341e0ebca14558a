services:
  worker:
    image: ${WORKER_IMAGE:-billing-worker}
    build:
      context: .
      dockerfile: Containerfile
    command: python /billing/billing_worker.py
    volumes:
      - .:/billing:ro
    # The first process of a container ignores SIGTERM unless it has a handler.
    init: true
    # The cluster and the proxy of the database listen on 127.0.0.1.
    network_mode: host
    environment:
      - NATS_URL
      - DATABASE
      - PGUSER
      - PGPASSWORD
