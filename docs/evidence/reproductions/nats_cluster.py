"""Reproduces three defects of NATS streams whose servers change, in a cluster of three. ../defects/ explains them."""

import time
import uuid
from contextlib import closing
from functools import partial
from typing import Any

from nats_client import Connection
from sandbox import Defect, Run, Server, eventually, main, wait_for

ADDRESSES = {"n1": "127.0.0.1", "n2": "127.0.0.2", "n3": "127.0.0.3"}
STREAM = {"name": "S", "subjects": ["s"], "num_replicas": 1}
FIRST_MESSAGES = 20
MOVES = 8
RECOVERY_S = 60


def start_cluster(run: Run, jetstream_options: str = "") -> None:
    routes = ", ".join(f"nats://{address}:6222" for address in ADDRESSES.values())
    for name, address in ADDRESSES.items():
        config = run.directory / f"{name}.conf"
        config.write_text(f"""
            server_name: {name}
            server_tags: [{name}, {", ".join(f"not-{other}" for other in ADDRESSES if other != name)}]
            listen: "{address}:4222"
            jetstream {{ store_dir: "{run.directory / name}", {jetstream_options} }}
            cluster {{ name: main, listen: "{address}:6222", routes: [{routes}] }}
        """)
        run.servers.append(Server(name, [run.release / "nats-server", "-c", config], run.directory))
        run.servers[-1].start()


def try_request(subject: str, body: object = b"") -> Any:
    """Returns the response, or None after an error. Each request has its own inbox, so a late response is never taken for the next."""
    try:
        with closing(Connection(uuid.uuid4().hex, timeout_s=2)) as connection:
            return connection.request(subject, body)
    except (OSError, RuntimeError):
        return None


def request(subject: str, body: object = b"") -> Any:
    """Repeats an idempotent request until it succeeds."""
    response = None

    def succeeds() -> bool:
        nonlocal response
        response = try_request(subject, body)
        return response is not None

    wait_for(subject, succeeds)
    return response


def is_settled_on(*names: str) -> bool:
    """Returns whether the stream is on exactly these servers, and all its replicas are current."""
    cluster = request("$JS.API.STREAM.INFO.S")["cluster"]
    followers = cluster.get("replicas", [])
    hosts = {cluster.get("leader"), *(follower["name"] for follower in followers)}
    return hosts == set(names) and "desired" not in cluster and all(follower["current"] for follower in followers)


def publish(count: int) -> int:
    """Publishes one message after the other, and returns how many were acknowledged."""
    return sum(try_request("s", b"message") is not None for _ in range(count))


def publish_until_settled_on(*names: str) -> int:
    acknowledged, deadline = 0, time.monotonic() + 90
    while not is_settled_on(*names):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited 90 s for the stream to settle on {names}")
        acknowledged += publish(10)
    return acknowledged


def expect_messages(acknowledged: int) -> None:
    def stored() -> int:
        return request("$JS.API.STREAM.INFO.S")["state"]["messages"]

    if not eventually(lambda: stored() >= acknowledged, 10):
        raise Defect(f"the stream has {stored()} of {acknowledged} acknowledged messages")


def moved_interest(run: Run) -> None:
    """A stream with interest retention is moved while messages are published. The control has limits retention."""
    start_cluster(run)
    stream = {**STREAM, "retention": "limits" if run.control else "interest"}
    request("$JS.API.STREAM.CREATE.S", {**stream, "placement": {"tags": ["n1"]}})
    request("$JS.API.CONSUMER.CREATE.S.C", {"stream_name": "S", "config": {"durable_name": "C", "ack_policy": "explicit"}})
    acknowledged = publish(FIRST_MESSAGES)
    request("$JS.API.STREAM.UPDATE.S", {**stream, "placement": {"tags": ["n2"]}})
    acknowledged += publish_until_settled_on("n2")
    consumer = request("$JS.API.CONSUMER.INFO.S.C")
    print(f"after the move, the consumer has received {consumer['delivered']['consumer_seq']} messages, and {consumer['num_pending']} are pending")
    expect_messages(acknowledged)


def moved_pair(run: Run) -> None:
    """One of two replicas of an idle interest stream is moved. The control has limits retention."""
    start_cluster(run)
    stream = {**STREAM, "num_replicas": 2, "retention": "limits" if run.control else "interest"}
    request("$JS.API.STREAM.CREATE.S", {**stream, "placement": {"tags": ["not-n3"]}})
    request("$JS.API.CONSUMER.CREATE.S.C", {"stream_name": "S", "config": {"durable_name": "C", "ack_policy": "explicit"}})
    acknowledged = publish(FIRST_MESSAGES)
    for move in range(1, MOVES + 1):
        leader = request("$JS.API.STREAM.INFO.S")["cluster"]["leader"]
        request("$JS.API.STREAM.UPDATE.S", {**stream, "placement": {"tags": [f"not-{leader}"]}})
        if not eventually(partial(is_settled_on, *set(ADDRESSES) - {leader}), RECOVERY_S):
            raise TimeoutError(f"move {move} has not finished in {RECOVERY_S} s")
        late = [server.name for server in run.servers if server.logged("All consumers not online")]
        print(f"move {move}, off {leader}: `All consumers not online` in the logs of {', '.join(late) or 'no server'}", flush=True)
        expect_messages(acknowledged)


def truncated_scale_up(run: Run) -> None:
    """A stream is scaled from one replica to three under load, and then all servers are killed. The control has the default sync interval."""
    start_cluster(run, "" if run.control else "sync_interval: always")
    request("$JS.API.STREAM.CREATE.S", STREAM)
    acknowledged = publish(FIRST_MESSAGES)
    request("$JS.API.STREAM.UPDATE.S", {**STREAM, "num_replicas": 3})
    acknowledged += publish_until_settled_on(*ADDRESSES) + publish(FIRST_MESSAGES)
    print(f"{acknowledged} messages are acknowledged, and all three replicas are current")
    for server in run.servers:
        server.kill()
    for server in run.servers:
        server.start()
    if not eventually(lambda: publish(1), RECOVERY_S):
        stuck = [server.name for server in run.servers if server.logged("catchup aborted, no leader")]
        if not stuck:
            raise TimeoutError("the stream has not recovered, for another reason")
        raise Defect(f"no write for {RECOVERY_S} s after the restart; {', '.join(stuck)} logged `catchup aborted, no leader`")
    expect_messages(acknowledged + 1)


if __name__ == "__main__":
    main({"moved-interest": moved_interest, "moved-pair": moved_pair, "truncated-scale-up": truncated_scale_up}, "the directory with the program nats-server")
