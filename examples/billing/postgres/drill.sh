#!/bin/sh
# Runs the worker under every fault. PGHOST, PGPORT and PGUSER name a PostgreSQL for tests.
# With the argument `compose`, the worker runs in a container. Other arguments go to Lifeboat.
set -eu
cd "$(dirname "$0")"

psql --quiet --command 'create table if not exists bills (order_id text primary key)'

if [ "${1:-}" = compose ]; then
    shift
    # shellcheck disable=SC2016 # The drill sets LIFEBOAT_INSTANCE for each instance.
    set -- --run "${COMPOSE:-docker compose}"' run --rm -T --name "$LIFEBOAT_INSTANCE" worker' \
        --kill 'docker rm --force "$LIFEBOAT_INSTANCE"' "$@"
else
    set -- --run 'python billing_worker.py' "$@"
fi

exec lifeboat drill service "$@" --definitions streams.json \
    --send 'orders.new={"order": "{id}"}' --dependency "DATABASE=${PGHOST:-127.0.0.1}:${PGPORT:-5432}" \
    --work 'psql -Atc "select order_id from bills"' --delivery exactly-once
