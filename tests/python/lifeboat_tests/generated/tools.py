"""The commands with which runbooks make mistakes.

`python -m lifeboat_tests.generated.tools COMMAND STREAM ...`
"""

import json
import sys
import time

from lifeboat_tests.generated.client import (
    FAR_MIRROR,
    PAUSE_END,
    Client,
    Json,
    connect_second,
)


class Tools:
    def __init__(self, stream: str) -> None:
        second = connect_second() if stream == FAR_MIRROR else None
        self.client, self.stream = second or Client(), stream
        self.info = self.request("STREAM.INFO")

    def request(self, api: str, consumer: str = "", **body: object) -> Json:
        return self.client.request(f"{api}.{self.stream}.{consumer}".rstrip("."), body)

    def create_consumer(self, config: Json, start: Json) -> None:
        if start:
            config = {key: config[key] for key in config if key != "opt_start_seq"}
        name, config = config["durable_name"], {**config, **start}
        self.request("CONSUMER.CREATE", name, stream_name=self.stream, config=config)

    def replace_stream(self, change: Json) -> None:
        self.request("STREAM.DELETE")
        self.request("STREAM.CREATE", **{**self.info["config"], **change})

    def recreate(self) -> None:
        self.replace_stream({})

    def add_stream(self, name: str) -> None:
        self.client.request(f"STREAM.CREATE.{name}", {"name": name})

    def delete(self) -> None:
        self.request("STREAM.DELETE")

    def purge(self) -> None:
        self.request("STREAM.PURGE")

    def publish(self, subject: str) -> None:
        self.client.send(subject, b"of a script", {})
        self.client.receive()

    def pause(self, name: str, seconds: str) -> None:
        self.pause_consumer(name)
        time.sleep(int(seconds))
        self.resume_consumer(name)

    def pause_consumer(self, name: str) -> None:
        self.request("CONSUMER.PAUSE", name, pause_until=PAUSE_END)

    def resume_consumer(self, name: str) -> None:
        self.request("CONSUMER.PAUSE", name)

    def update_stream(self, change: str) -> None:
        self.request("STREAM.UPDATE", **{**self.info["config"], **json.loads(change)})

    def update_consumer(self, name: str, change: str) -> None:
        config = self.request("CONSUMER.INFO", name)["config"]
        self.create_consumer({**config, **json.loads(change)}, {})

    def add_consumer(self, name: str) -> None:
        self.create_consumer({"durable_name": name, "ack_policy": "explicit"}, {})

    def delete_consumer(self, name: str) -> None:
        self.request("CONSUMER.DELETE", name)

    def recreate_consumer(self, name: str, start: str) -> None:
        config = self.request("CONSUMER.INFO", name)["config"]
        self.delete_consumer(name)
        self.create_consumer(config, json.loads(start))

    def advance_consumer(self, name: str) -> None:
        """Skips all of the backlog but its last message."""
        start = start_at(self.info["state"]["last_seq"])
        self.recreate_consumer(name, json.dumps(start))

    def drain(self, name: str) -> None:
        """Acknowledges the backlog without processing it."""
        for _ in range(self.request("CONSUMER.INFO", name)["num_pending"]):
            self.client.send(
                f"$JS.API.CONSUMER.MSG.NEXT.{self.stream}.{name}", b"1", {}
            )
            self.client.send(self.client.receive()[1], b"+ACK", {})
            self.client.receive()

    def recreate_mirror(self) -> None:
        """Skips the first ten messages of the upstream."""
        mirror = {**self.info["config"]["mirror"], "opt_start_seq": 11}
        self.replace_stream({"mirror": mirror})
        deadline = time.monotonic() + 30
        while not self.request("STREAM.INFO")["state"]["messages"]:
            if time.monotonic() > deadline:
                raise RuntimeError(f"the mirror {self.stream} copied nothing in 30 s")
            time.sleep(0.1)

    def republish(self, kept_headers: str) -> None:
        """Rebuilds the stream with its sequences and positions, but fewer headers."""
        messages = self.client.read_messages(self.info)
        consumers = self.client.read_consumers(self.stream)
        self.replace_stream({})
        for message in messages:
            headers = {name: message.headers[name] for name in json.loads(kept_headers)}
            self.client.send(message.subject, message.payload, headers)
            self.client.receive()
        for info in consumers.values():
            first = info["config"].get("opt_start_seq", 1)
            first = max(first, info["ack_floor"]["stream_seq"] + 1)
            self.create_consumer(info["config"], start_at(first))


def start_at(sequence: int) -> Json:
    return {"deliver_policy": "by_start_sequence", "opt_start_seq": sequence}


if __name__ == "__main__":
    _, command, stream, *arguments = sys.argv
    getattr(Tools(stream), command.replace("-", "_"))(*arguments)
