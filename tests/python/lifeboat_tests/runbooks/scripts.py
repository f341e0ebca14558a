"""Runbooks in several styles. Each one with a cause has one mistake."""

from dataclasses import dataclass

SAVE = 'lifeboat backup account "$1"'
LOAD = 'lifeboat restore account "$1"'
BACKUP = f"{SAVE} --context backup"
RESTORE = f"{LOAD} --replace-empty --context restore"
REPLACE = f"{LOAD} --if-exists replace --context restore"
LOGIN = '--server "$NATS_URL" --user restore --password restore-secret'
EACH = "for stream in ORDERS JOBS AUDIT; do {}; done"
DELETE = EACH.format(
    'nats request "\\$JS.API.STREAM.DELETE.$stream" "" --context restore'
)
ONE_NODE = "lost-single-replica"


@dataclass(frozen=True)
class Runbook:
    """An empty script stays as `drill init` has written it."""

    restore: str = RESTORE
    backup: str = BACKUP
    disaster: str = "lost-cluster"
    selected_context: str = ""
    # What the first three lines of the failure have to say.
    cause: str | None = None


RUNBOOKS = {
    "contexts": Runbook(),
    "one-node": Runbook(disaster=ONE_NODE),
    "replace-all": Runbook(REPLACE),
    "replace-lost": Runbook(f"{REPLACE} --include AUDIT", disaster=ONE_NODE),
    "options": Runbook(f"{LOAD} --replace-empty {LOGIN} --tlsca ../ca.pem"),
    "variables": Runbook(
        "export NATS_USER=restore NATS_PASSWORD=restore-secret NATS_CA=../ca.pem\n"
        f"{LOAD} --replace-empty"
    ),
    "delete-first": Runbook(f"{DELETE}\n{LOAD} --context restore"),
    "each-stream": Runbook(
        EACH.format(
            'lifeboat restore stream "$1/$stream" --if-exists replace --context restore'
        )
    ),
    "tar": Runbook(
        f'mkdir "$1"; tar -C "$1" -xf "$1.tar"; lifeboat verify "$1"\n{RESTORE}',
        f'{BACKUP}\ntar -C "$1" -cf "$1.tar" .; rm -r "$1"',
    ),
    "dry-run-first": Runbook(f"{RESTORE} --dry-run\n{RESTORE}", disaster=ONE_NODE),
    "starter": Runbook("", "", selected_context="backup"),
    "no-context": Runbook(
        f"{LOAD} --replace-empty", selected_context="backup", cause="user backup lacks"
    ),
    "no-export": Runbook(
        f"NATS_USER=restore; {LOAD} --replace-empty",
        selected_context="backup",
        cause="user backup lacks",
    ),
    "failed-backup": Runbook(
        backup=f"{BACKUP}s 2>&1 | tee $1.log", cause="took no snapshot of AUDIT"
    ),
    "skip": Runbook(
        f"{LOAD} --if-exists skip --context restore",
        disaster=ONE_NODE,
        cause="did not restore AUDIT, which had returned empty",
    ),
    "backup-user": Runbook(
        f"{LOAD} --replace-empty --context backup",
        cause="user backup lacks the permission to publish to $JS.",
    ),
    "service-user": Runbook(
        f"{LOAD} --replace-empty --context service",
        cause="user service lacks the permission to publish to $JS.SNAPSHOT.",
    ),
    "former-user": Runbook(
        f"{LOAD} --replace-empty --user admin --password x --tlsca ../ca.pem",
        cause="has no user admin",
    ),
    "no-ca": Runbook(f"{LOAD} --replace-empty {LOGIN}", cause="pass --tlsca"),
    "hidden-error": Runbook(
        'lifeboat restore account "$1/latest" --context restore 2>&1 | tee $1.log',
        cause="latest",
    ),
    "forgotten-stream": Runbook(
        backup=f"{BACKUP} --exclude JOBS", cause="took no snapshot of JOBS"
    ),
    "no-consumers": Runbook(
        backup=f"{BACKUP} --no-consumers", cause="the backup has no consumers"
    ),
    "one-replica": Runbook(
        f"{RESTORE} --replicas 1", cause="is not as it was saved: it has 1 replica"
    ),
    "replace-healthy": Runbook(
        REPLACE, disaster=ONE_NODE, cause="replaced JOBS, ORDERS, which had newer"
    ),
}
