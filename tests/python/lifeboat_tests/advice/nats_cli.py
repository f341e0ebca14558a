"""Stands in for the `nats` CLI 0.5, including the behaviour that can mislead a user.

- `request` sends its subject as it is, whatever the domain of the context. It exits
  with 0 after an error of the API, without responders, and silently after a timeout.
- Flags override variables, and variables override the context, even with `--context`.
- The user of a context overrides `--creds`.
- `peer-remove` rejects a domain, and knows only the names that the meta leader reports.

Unlike the CLI, it has no default server and no selected context.
"""

import argparse
import asyncio
import base64
import json
import os
import ssl
import sys
from contextlib import suppress
from pathlib import Path

import nats
from nats.aio.client import Client
from nats.errors import Error

from lifeboat_tests.support.jwts import Json

TIMEOUT_SECONDS = 5
NO_RESPONDERS = "503"
# The flag and the variable for each field of a context.
SETTINGS = {
    "url": ("--server", "NATS_URL"),
    "user": ("--user", "NATS_USER"),
    "password": ("--password", "NATS_PASSWORD"),
    "creds": ("--creds", "NATS_CREDS"),
    "ca": ("--tlsca", "NATS_CA"),
    "jetstream_domain": ("--js-domain", ""),
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("nats", allow_abbrev=False)
    parser.add_argument("words", nargs="+")
    for field, (flag, variable) in SETTINGS.items():
        parser.add_argument(flag, dest=field, default=os.environ.get(variable))
    parser.add_argument("--context", default=os.environ.get("NATS_CONTEXT"))
    parser.add_argument("--replies", type=int, default=1)
    parser.add_argument("--last-for")
    for flag in ("--no-context", "--json", "--jetstream", "--force"):
        parser.add_argument(flag, action="store_true")
    arguments = parser.parse_intermixed_args()
    if arguments.context and not arguments.no_context:
        contexts = Path(os.environ["XDG_CONFIG_HOME"]) / "nats/context"
        context = json.loads((contexts / f"{arguments.context}.json").read_text())
        for field in SETTINGS:
            setattr(arguments, field, getattr(arguments, field) or context.get(field))
    return arguments


async def connect(arguments: argparse.Namespace) -> Client:
    async def ignore(_error: Exception) -> None:
        pass

    login = {"user_credentials": arguments.creds or None}
    if arguments.user:
        login = {"user": arguments.user, "password": arguments.password or ""}
    options: Json = {"max_reconnect_attempts": 1, "reconnect_time_wait": 0, **login}
    if arguments.ca:
        options["tls"] = ssl.create_default_context(cafile=arguments.ca)
    return await nats.connect(arguments.url.split(","), error_cb=ignore, **options)


async def request(client: Client, subject: str, body: str, replies: int) -> None:
    inbox = await client.subscribe(client.new_inbox())
    await client.publish(subject, body.encode(), inbox.subject)
    with suppress(TimeoutError):
        for _ in range(replies or sys.maxsize):
            response = await inbox.next_msg(TIMEOUT_SECONDS)
            if (response.headers or {}).get("Status") == NO_RESPONDERS:
                return print("No responders are available", file=sys.stderr)
            print(response.data.decode())


async def call(client: Client, subject: str, body: str = "") -> Json:
    message = await client.request(subject, body.encode(), TIMEOUT_SECONDS)
    response = dict(json.loads(message.data))
    if "error" in response:
        sys.exit(f"nats: error: {response['error']['description']}")
    return response


async def list_peers(client: Client) -> list[Json]:
    report = await call(client, "$SYS.REQ.SERVER.PING.JSZ", '{"leader_only":true}')
    return list(report["data"]["meta_cluster"]["replicas"])


async def remove_peer(client: Client, name: str) -> Json:
    for peer in await list_peers(client):
        if name in (peer["name"], peer["peer"]):
            body = json.dumps({"peer_id": peer["peer"]})
            return await call(client, "$JS.API.SERVER.REMOVE", body)
    sys.exit(f"nats: error: did not find a replica named {name}")


async def run(client: Client, arguments: argparse.Namespace) -> None:
    domain = arguments.jetstream_domain
    api = f"$JS.{domain}.API" if domain else "$JS.API"
    *words, last = arguments.words
    command = " ".join(words)
    if len(words) == 2 and words[0] == "request":
        await request(client, words[1], last, arguments.replies)
    elif len(words) == 2 and words[0] == "pub" and arguments.jetstream:
        await call(client, words[1], last)
    elif command == "stream info":
        print(json.dumps(await call(client, f"{api}.STREAM.INFO.{last}")))
    elif command == "stream get":
        body = json.dumps({"last_by_subj": arguments.last_for})
        found = await call(client, f"{api}.STREAM.MSG.GET.{last}", body)
        print(base64.b64decode(found["message"]["data"]).decode())
    elif command == "server report" and last == "jetstream":
        for peer in await list_peers(client):
            print(peer["name"], peer["peer"])
    elif command == "server cluster peer-remove" and arguments.force and not domain:
        await remove_peer(client, last)
    else:
        sys.exit(f"nats: error: unsupported command or options: {command} {last}")


async def main() -> None:
    arguments = parse_arguments()
    try:
        async with await connect(arguments) as client:
            await run(client, arguments)
    except Error as error:
        sys.exit(f"nats: error: {error}")


if __name__ == "__main__":
    asyncio.run(main())
