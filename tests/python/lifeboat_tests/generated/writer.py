"""An application that creates a stream, and keeps replacing its three keys."""

import itertools
import sys
import time

from lifeboat_tests.generated.client import Client

if __name__ == "__main__":
    name, client = sys.argv[1], Client()
    config = {"name": name, "subjects": [f"{name}.*"], "max_msgs_per_subject": 1}
    client.request(f"STREAM.CREATE.{name}", config)
    for number in itertools.count():
        client.send(f"{name}.{number % 3}", str(time.time_ns()).encode(), {})
        client.receive()
        time.sleep(0.01)
