"""A client of one NATS server: keys are subjects of a stream that keeps the last message of each.
Events have a subject each, and are watched through a pull consumer.

Argument: `leader` if reads are answered by the stream's leader, `any` if by any of its servers.
The others are the settings `lists`, `replicas`, `retention`, `compression` and `duplicates.ms`.

The functions in `PROCEDURES` are the steps of the description's other sections.
"""
import base64
import json
import os
import socket
import sys
import time
from contextlib import closing

from lines import Refused, serve

direct = sys.argv[1] == "any"
lists, replica_count, retention, compression, duplicates_ms = sys.argv[2:] + ["value", "all", "limits", "none", "120000"][len(sys.argv[2:]) :]
lists_are_messages = lists == "messages"
# Another write was first, or (2.11 and newer) is under way.
WRONG_LAST_SEQUENCE = (10071, 10164)
BATCH = 1000
NO_SUITABLE_PEERS, UNAVAILABLE, NOT_IN_STREAM, NOT_IN_CLUSTER, NO_REPLACEMENT = 10005, 10008, 10040, 10044, 10075
NAME_IN_USE, NO_SUCH_STREAM, NO_SUCH_CONSUMER = 10130, 10059, 10014
MAX_REPLICAS = 5
# Without a leader, most requests get no response at all.
SILENCE_SECONDS = 3
FORM_SECONDS = 1
POLL_SECONDS = 0.1
CHUNK_BYTES = 128 << 10
LARGE_MESSAGE_BYTES = 512 << 10
DELIVERY_SECONDS = 1
HEARTBEAT_NANOSECONDS = 100_000_000
ACK_WAIT_NANOSECONDS = 500_000_000


class Connection:
    def __init__(self, host, port, seconds, login=()):
        self.socket = socket.create_connection((host, port), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.is_clustered = b'"cluster":' in self.input.readline()
        self.number, self.has_stream, self.is_replica = 0, False, False
        # Of its consumer: the name, the watch that it can serve next, and how many messages it has sent.
        self.consumer, self.continues, self.delivered = None, None, 0
        # A subject of its own: servers deliver an answer to everybody who has subscribed to it.
        self.inbox = f"_INBOX.{os.urandom(12).hex()}"
        options = {"verbose": False, "headers": True, "no_responders": True, **dict(login)}
        self.socket.sendall(f"CONNECT {json.dumps(options)}\r\nSUB {self.inbox}.* 1\r\nPING\r\n".encode())
        while (line := self.input.readline()).strip() != b"PONG":
            if not line:
                raise EOFError("the server closed the connection")

    def close(self):
        self.socket.close()

    def make_stream(self, replicas):
        """Does nothing if it is there."""
        # Creating it again would propose its present servers anew, which can undo a concurrent change of the members.
        headers, body = self.ask("$JS.API.STREAM.NAMES")
        if not body or "error" in json.loads(body):
            raise Refused(f"no stream: {body.decode() or headers.strip()}")
        if json.loads(body).get("streams"):
            return self.retain_messages()
        stream = {
            "name": "KV_b",
            "subjects": ["$KV.b.>"],
            "num_replicas": replicas if replica_count == "all" else min(replicas, int(replica_count)),
            "duplicate_window": int(duplicates_ms) * 10**6,
            "retention": retention,
            "max_msgs_per_subject": 1,
            "allow_direct": True,
            "storage": "file",
            **({"compression": compression} if compression != "none" else {}),
        }
        headers, body = self.ask("$JS.API.STREAM.CREATE.KV_b", json.dumps(stream).encode())
        if not body or "error" in json.loads(body):
            raise Refused(f"no stream: {body.decode() or headers.strip()}")
        self.retain_messages()

    def retain_messages(self) -> None:
        """Gives an interest stream the consumer for which it keeps all messages. No write is sent before that exists."""
        try:
            if retention == "interest" and "error" in call(self, "CONSUMER.INFO.KV_b.keeper", None, (NO_SUCH_CONSUMER,)):
                config = {"durable_name": "keeper", "ack_policy": "explicit"}
                call(self, "CONSUMER.DURABLE.CREATE.KV_b.keeper", {"stream_name": "KV_b", "config": config})
        except RuntimeError as error:
            raise Refused(f"no consumer: {error}") from error
        self.has_stream = True

    def ask(self, subject, data=b"", headers=""):
        """The headers and the body of the answer."""
        self.number += 1
        answer = f"{self.inbox}.{self.number}"
        if headers:
            headers = f"NATS/1.0\r\n{headers}\r\n\r\n".encode()
            line = f"HPUB {subject} {answer} {len(headers)} {len(headers) + len(data)}\r\n".encode()
            self.socket.sendall(line + headers + data + b"\r\n")
        else:
            self.socket.sendall(f"PUB {subject} {answer} {len(data)}\r\n".encode() + data + b"\r\n")
        while True:
            to, _, headers, body = self.receive()
            if to == answer:
                return headers, body

    def receive(self):
        """The next message: its subject, that for a reply, its headers and its body."""
        while True:
            line = self.input.readline().split()
            if not line:
                raise EOFError("the server closed the connection")
            if line[0] == b"PING":
                self.socket.sendall(b"PONG\r\n")
            elif line[0] in (b"MSG", b"HMSG"):
                body = self.input.read(int(line[-1]) + 2)[:-2]
                size = int(line[-2]) if line[0] == b"HMSG" else 0
                return line[1].decode(), line[3].decode(), body[:size].decode(), body[size:]
            elif line[0] == b"-ERR":
                raise RuntimeError(b" ".join(line).decode())

    def watch(self, key, after):
        """The next events, each with its sequence number in the stream."""
        if self.continues != (key, after):
            if retention == "interest" and self.consumer:
                # It has a Raft group of its own, which would run on until it expires.
                self.ask(f"$JS.API.CONSUMER.DELETE.KV_b.{self.consumer}")
            config = {
                "filter_subject": f"$KV.b.{key}.*",
                "deliver_policy": "by_start_sequence",
                "opt_start_seq": after + 1,
                "ack_policy": "none",
                **consumer_placement(),
            }
            headers, body = self.ask("$JS.API.CONSUMER.CREATE.KV_b", json.dumps({"stream_name": "KV_b", "config": config}).encode())
            if not body or "error" in json.loads(body):
                raise Refused(f"no consumer: {body.decode() or headers.strip()}")
            self.consumer, self.delivered = json.loads(body)["name"], 0
        self.number += 1
        answer, pull = f"{self.inbox}.{self.number}", json.dumps({"batch": BATCH, "expires": 100_000_000})
        self.socket.sendall(f"PUB $JS.API.CONSUMER.MSG.NEXT.KV_b.{self.consumer} {answer} {len(pull)}\r\n{pull}\r\n".encode())
        events = []
        while len(events) < BATCH:
            to, reply, headers, body = self.receive()
            if to == answer:
                if " 408" not in headers:
                    raise RuntimeError(headers.strip())
                break
            if f".{self.consumer}." in reply:
                position, count = map(int, reply.split(f".{self.consumer}.")[1].split(".")[1:3])
                self.delivered += 1
                # NATS may drop a message on its way. Its own ordered consumers then subscribe anew, too.
                if count != self.delivered:
                    raise RuntimeError("a gap in the consumer's sequence")
                events.append([position, int(body)])
        self.continues = (key, events[-1][0] if events else after)
        return events

    def get(self, key):
        """What is stored and its sequence number."""
        if direct:
            return direct_message(*self.ask(f"$JS.API.DIRECT.GET.KV_b.$KV.b.{key}"))
        request = json.dumps({"last_by_subj": f"$KV.b.{key}"}).encode()
        headers, body = self.ask("$JS.API.STREAM.MSG.GET.KV_b", request)
        if not body:
            raise RuntimeError(headers.split("\r\n")[0])
        answer = json.loads(body)
        if "message" in answer:
            message = answer["message"]
            return base64.b64decode(message.get("data", "")).decode(), message["seq"]
        if answer["error"]["err_code"] == 10037:
            return None, 0
        raise RuntimeError(answer["error"]["description"])

    def check_replica(self, node: str) -> None:
        """Refuses a local read on a server that should not hold the stream."""
        may_lack_stream = self.is_clustered and replica_count != "all" and not self.is_replica
        if may_lack_stream and node not in holders(call(self, "STREAM.INFO.KV_b")):
            raise Refused(f"not-a-replica: {node} does not hold the stream")
        self.is_replica = True

    def local_get(self, query: dict) -> "tuple[str | None, int]":
        """Returns a message of this server's own copy, and its sequence number.

        Any replica may respond to a direct get, but the description keeps this subject off the routes. A follower begins to
        respond about two seconds after it has found its leader.
        """
        return direct_message(*self.ask("$JS.API.DIRECT.GET.KV_b", json.dumps(query).encode()))

    def local_elements(self, key: str) -> list[int]:
        """Returns the messages below a subject, from this server's own copy."""
        elements, sequence = [], 0
        while True:
            text, sequence = self.local_get({"seq": sequence + 1, "next_by_subj": f"$KV.b.{key}.*"})
            if text is None:
                return elements
            elements.append(int(text))

    def elements(self, key):
        """The messages below a subject, one after the other, from the leader."""
        query = {"seq": 1, "next_by_subj": f"$KV.b.{key}.*"}
        while "message" in (answer := json.loads(self.ask("$JS.API.STREAM.MSG.GET.KV_b", json.dumps(query).encode())[1])):
            query["seq"] = answer["message"]["seq"] + 1
            yield int(base64.b64decode(answer["message"]["data"]))
        if answer["error"]["err_code"] != 10037:
            raise RuntimeError(answer["error"]["description"])

    def put(self, key, value, after=None):
        """Whether it was stored, after the message of that number if one is given."""
        headers = "" if after is None else f"Nats-Expected-Last-Subject-Sequence: {after}"
        headers, body = self.ask(f"$KV.b.{key}", str(value).encode(), headers)
        if " 503" in headers:
            raise Refused("no-responders: no server takes writes")
        answer = json.loads(body)
        if "error" not in answer:
            return True
        if answer["error"]["err_code"] in WRONG_LAST_SEQUENCE:
            return False
        raise RuntimeError(answer["error"]["description"])


def direct_message(headers: str, body: bytes) -> "tuple[str | None, int]":
    """Returns the text and the sequence number in the response to a direct get."""
    status, *lines = headers.split("\r\n")
    if " 404" in status:
        return None, 0
    fields = dict(line.split(": ", 1) for line in lines if ": " in line)
    if "Nats-Sequence" not in fields:
        raise RuntimeError(status)
    return body.decode(), int(fields["Nats-Sequence"])


def consumer_placement() -> dict:
    """Keeps a temporary consumer in one server's memory. Those of an interest stream must have as many replicas as the stream."""
    return {"mem_storage": True} if retention == "interest" else {"mem_storage": True, "num_replicas": 1}


def error_code(response: dict) -> "int | None":
    return response.get("error", {}).get("err_code")


def node_of(server_name: str) -> str:
    """A server that has replaced another has a suffix in its name."""
    return server_name.partition("-")[0]


def call(connection: Connection, api: str, request: "dict | None" = None, tolerated: tuple[int, ...] = ()) -> dict:
    """Returns the response of JetStream's API, or raises its error."""
    headers, body = connection.ask(f"$JS.API.{api}", json.dumps(request).encode() if request else b"")
    if not body or error_code(json.loads(body)) not in (None, *tolerated):
        raise RuntimeError(f"{api}: {body.decode() or headers.strip()}")
    return json.loads(body)


def remove_server(connection: Connection, name: str) -> None:
    """Removes a server from JetStream, as `nats server cluster peer-remove` does."""
    import hashlib  # Slow to load, and no client needs it.

    # A leader that has started after the server has gone knows it only by this hash of its name.
    digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    peer_id = "".join(digits[byte % len(digits)] for byte in hashlib.sha256(name.encode()).digest()[:8])
    request = {"peer": name, "peer_id": peer_id}
    with closing(Connection(*connection.socket.getpeername(), SILENCE_SECONDS, {"user": "admin", "pass": "admin"})) as admin:
        # Success means only that the removal was proposed.
        while error_code(call(admin, "SERVER.REMOVE", request, (NOT_IN_CLUSTER,))) is None:
            time.sleep(POLL_SECONDS)
    # The streams keep a server that was the metadata leader when it was removed.
    call(connection, "STREAM.PEER.REMOVE.KV_b", {"peer": name}, (NOT_IN_STREAM, NO_REPLACEMENT))


def scale_stream(connection: Connection, servers: str) -> None:
    """Gives the stream a replica on each server. NATS itself only replaces a replica that was removed."""
    config, replicas = call(connection, "STREAM.INFO.KV_b")["config"], min(int(servers), MAX_REPLICAS)
    if config["num_replicas"] < replicas:
        call(connection, "STREAM.UPDATE.KV_b", {**config, "num_replicas": replicas})


def back_up(connection: Connection, directory: str) -> None:
    """Writes the two files of `nats stream backup`."""
    # A deposed leader serves snapshots too, but cannot have a message that was committed just now.
    headers, body = connection.ask("$KV.b.backup", b"0")
    if not body or "error" in json.loads(body):
        raise RuntimeError(f"the stream takes no writes: {body.decode() or headers.strip()}")
    marker = json.loads(body)["seq"]
    # Chunks can overtake the response, so they get a connection of their own.
    with closing(Connection(*connection.socket.getpeername(), SILENCE_SECONDS)) as chunks:
        # The server waits two seconds for a subscription without wildcards.
        chunks.socket.sendall(f"SUB {chunks.inbox} 2\r\n".encode())
        request = {"deliver_subject": chunks.inbox, "no_consumers": True, "chunk_size": CHUNK_BYTES}
        snapshot = call(connection, "STREAM.SNAPSHOT.KV_b", request)
        if snapshot["state"]["last_seq"] < marker:
            raise RuntimeError(f"the snapshot is stale: it ends at message {snapshot['state']['last_seq']}, before {marker}")
        with open(f"{directory}/stream.tar.s2", "wb") as archive:
            while True:
                _, reply, headers, chunk = chunks.receive()
                if not chunk:
                    break
                archive.write(chunk)
                if reply.startswith("$JS."):
                    chunks.socket.sendall(f"PUB {reply} 0\r\n\r\n".encode())
    if headers and " 204" not in headers:
        raise RuntimeError(f"the snapshot is incomplete: {headers.strip()}")
    with open(f"{directory}/backup.json", "w") as file:
        json.dump({"config": snapshot["config"], "state": snapshot["state"]}, file)


def restore(connection: Connection, directory: str) -> None:
    """Creates the stream from a backup, as `nats stream restore` does, and waits for its replicas."""
    with open(f"{directory}/backup.json") as file:
        request = json.load(file)
    # Unpacking takes as long as the stream is large; the step's timeout still applies.
    connection.socket.settimeout(None)
    # A new leader takes a moment to learn of the other servers.
    while "error" in (response := call(connection, "STREAM.RESTORE.KV_b", request, (NO_SUITABLE_PEERS, UNAVAILABLE, NAME_IN_USE))):
        # An earlier attempt that has stalled leaves the name behind.
        if error_code(response) == NAME_IN_USE:
            call(connection, "STREAM.DELETE.KV_b", None, (NO_SUCH_STREAM, UNAVAILABLE))
        time.sleep(POLL_SECONDS)
    with open(f"{directory}/stream.tar.s2", "rb") as archive:
        while chunk := archive.read(CHUNK_BYTES):
            headers, body = connection.ask(response["deliver_subject"], chunk)
            if headers or body:
                raise RuntimeError(f"a chunk was refused: {body.decode() or headers.strip()}")
    headers, body = connection.ask(response["deliver_subject"])
    if not body or "error" in json.loads(body):
        raise RuntimeError(f"the restore has failed: {body.decode() or headers.strip()}")
    # So far, only the leader has the messages.
    while not all(replica["current"] for replica in call(connection, "STREAM.INFO.KV_b").get("cluster", {}).get("replicas", [])):
        time.sleep(POLL_SECONDS)


def holders(info: dict) -> list[str]:
    """Returns the nodes that hold a stream. Only its leader knows them for certain."""
    cluster = info["cluster"]
    if not cluster.get("leader"):
        raise RuntimeError("the stream has no leader")
    return [node_of(name) for name in (cluster["leader"], *(replica["name"] for replica in cluster.get("replicas", [])))]


def step_down(connection: Connection, group: str) -> None:
    if group == "stream":
        call(connection, "STREAM.LEADER.STEPDOWN.KV_b")
        return
    with closing(Connection(*connection.socket.getpeername(), SILENCE_SECONDS, {"user": "admin", "pass": "admin"})) as admin:
        call(admin, "META.LEADER.STEPDOWN")


def edit_stream(connection: Connection, **changes: object) -> None:
    call(connection, "STREAM.UPDATE.KV_b", {**call(connection, "STREAM.INFO.KV_b")["config"], **changes})


def check_stream(connection: Connection, evacuated: str = "") -> None:
    """Fails unless the stream has as many replicas as it should, all are current, and none is on the evacuated node."""
    if not connection.is_clustered:
        return
    info = call(connection, "STREAM.INFO.KV_b")
    are_current = all(replica["current"] for replica in info["cluster"].get("replicas", []))
    is_evacuated = evacuated not in holders(info) or info["config"].get("placement", {}).get("tags") != [f"not-{evacuated}"]
    if not (are_current and is_evacuated and len(holders(info)) == info["config"]["num_replicas"]):
        raise RuntimeError(f"the stream is on {json.dumps(info['cluster'])}")


def publish_once(connection: Connection, subject: str, message_id: str) -> None:
    """Publishes a message that the stream drops if it has recently seen its id."""
    connection.ask(f"$KV.b.t.{subject}", message_id.encode(), f"Nats-Msg-Id: {message_id}")


def consume(connection: Connection, name: str, ack_policy: str, max_deliver: str, reply: str) -> None:
    """Creates or updates a durable consumer, fetches a message, and replies to it."""
    name = f"traffic-{name}"
    config = {"durable_name": name, "filter_subject": "$KV.b.t.*", "ack_policy": ack_policy, "max_deliver": int(max_deliver), "ack_wait": ACK_WAIT_NANOSECONDS}
    connection.ask(f"$JS.API.CONSUMER.DURABLE.CREATE.KV_b.{name}", json.dumps({"stream_name": "KV_b", "config": config}).encode())
    request = json.dumps({"batch": 1, "no_wait": True})
    connection.socket.sendall(f"PUB $JS.API.CONSUMER.MSG.NEXT.KV_b.{name} {connection.inbox}.next {len(request)}\r\n{request}\r\n".encode())
    _, acknowledge_to, _, _ = connection.receive()
    if acknowledge_to.startswith("$JS.ACK."):
        connection.ask(acknowledge_to, reply.encode())


def publish_large(connection: Connection, subject: str) -> None:
    """Publishes a large message. Like NATS' own clients, it tries again while the stream elects a leader."""
    deadline = time.monotonic() + SILENCE_SECONDS
    while True:
        try:
            connection.put(f"t.large.{subject}", os.urandom(LARGE_MESSAGE_BYTES // 2).hex())
            return
        except Refused:
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_SECONDS)


def push(connection: Connection, count: int) -> bool:
    """Publishes large messages, and returns whether a durable push consumer with flow control delivers them."""
    config = {
        "durable_name": "push",
        "filter_subject": "$KV.b.t.large.pushed",
        "deliver_subject": "pushed",
        "ack_policy": "none",
        "flow_control": True,
        "idle_heartbeat": HEARTBEAT_NANOSECONDS,
    }
    if "push" not in (call(connection, "CONSUMER.NAMES.KV_b")["consumers"] or []):
        call(connection, "CONSUMER.DURABLE.CREATE.KV_b.push", {"stream_name": "KV_b", "config": config})
    with closing(Connection(*connection.socket.getpeername(), SILENCE_SECONDS)) as subscriber:
        subscriber.socket.sendall(b"SUB pushed 2\r\n")
        for _ in range(count):
            publish_large(connection, "pushed")
            # After a permitted loss, the consumer may be ahead of the stream. It then has nothing pending.
            if not await_push(subscriber) and call(connection, "CONSUMER.INFO.KV_b.push")["num_pending"]:
                return False
    return True


def step_down_consumer(connection: Connection, messages: str) -> None:
    """Changes the push consumer's leader after a batch. A stalled one is left to `check_push`, since another leader would hide that."""
    if push(connection, int(messages)):
        call(connection, "CONSUMER.LEADER.STEPDOWN.KV_b.push")


def check_push(connection: Connection) -> None:
    if not push(connection, 1):
        raise RuntimeError("the push consumer sends heartbeats, but not its pending messages")


def await_push(subscriber: Connection) -> bool:
    """Responds to flow control until a message arrives. Returns False if there are only heartbeats."""
    deadline = time.monotonic() + DELIVERY_SECONDS
    while time.monotonic() < deadline:
        _, reply, headers, body = subscriber.receive()
        if body:
            return True
        # A heartbeat repeats a request that has had no response.
        for subject in (reply, *headers.split()):
            if subject.startswith("$JS.FC."):
                subscriber.socket.sendall(f"PUB {subject} 0\r\n\r\n".encode())
    return False


def delete_message(connection: Connection, subject: str, how: str) -> None:
    if sequence := connection.get(f"t.{subject}")[1]:
        connection.ask("$JS.API.STREAM.MSG.DELETE.KV_b", json.dumps({"seq": sequence, "no_erase": how != "erase"}).encode())


def inspect(connection: Connection) -> None:
    """Reads the stream's index of subjects and its deleted messages. The second request needs NATS 2.11."""
    call(connection, "STREAM.INFO.KV_b", {"subjects_filter": "$KV.b.t.*", "deleted_details": True})
    connection.ask("$JS.API.DIRECT.GET.KV_b", json.dumps({"multi_last": ["$KV.b.t.1", "$KV.b.t.2"]}).encode())


def consumer_names(connection: Connection) -> list[str]:
    return [name for name in call(connection, "CONSUMER.NAMES.KV_b")["consumers"] or [] if name.startswith("traffic-")]


PROCEDURES = {
    "remove-server": remove_server,
    "scale-stream": scale_stream,
    "back-up": back_up,
    "restore": restore,
    "step-down": step_down,
    "move-stream": lambda connection, tag: edit_stream(connection, placement={"tags": [tag]}),
    "set-replicas": lambda connection, count: edit_stream(connection, num_replicas=int(count)),
    "check-stream": check_stream,
    "publish-once": publish_once,
    "publish-large": publish_large,
    "step-down-consumer": step_down_consumer,
    "check-push": check_push,
    "purge": lambda connection, subject: call(connection, "STREAM.PURGE.KV_b", {"filter": f"$KV.b.t.{subject}"}),
    "delete-message": delete_message,
    "create-again": lambda connection: call(connection, "STREAM.CREATE.KV_b", call(connection, "STREAM.INFO.KV_b")["config"]),
    "inspect": inspect,
    "consume": consume,
    "delete-consumer": lambda connection, name: call(connection, f"CONSUMER.DELETE.KV_b.traffic-{name}", None, (NO_SUCH_CONSUMER,)),
    "consumer-names": consumer_names,
}


def perform(connection, request):
    if request["f"] == "form":
        # Clients would ask for a replica on every node, which fails while the last server has not joined.
        servers = int(request["value"][0])
        # The procedures need the stream too, and an interest stream its consumer.
        is_needed = servers < len(request["addresses"]) or replica_count != "all" or retention != "limits"
        if is_needed:
            # A leader that has only just been elected may drop the request, which is then repeated.
            with closing(Connection(*connection.socket.getpeername(), FORM_SECONDS)) as own:
                own.make_stream(min(servers, MAX_REPLICAS))
        return None
    if request["f"] in PROCEDURES:
        with closing(Connection(*connection.socket.getpeername(), SILENCE_SECONDS)) as own:
            return PROCEDURES[request["f"]](own, *request["value"])
    f, key, value = request["f"], request["key"], request["value"]
    is_local = request.get("own")
    if is_local:
        connection.check_replica(request["node"])
    elif not connection.has_stream:
        connection.make_stream(min(len(request["addresses"]), MAX_REPLICAS))
    if lists_are_messages and f == "append":
        f, key = "write", f"{key}.{value}"
    if lists_are_messages and f == "list":
        return connection.local_elements(key) if is_local else list(connection.elements(key))
    if f in ("read", "list"):
        held, _ = connection.local_get({"last_by_subj": f"$KV.b.{key}"}) if is_local else connection.get(key)
        return [int(word) for word in held.split()] if f == "list" and held else held or None
    if f == "watch":
        return connection.watch(key, value)
    if f == "delete":
        # As in a key-value bucket, an empty message marks the deletion.
        connection.put(key, "")
        return None
    if f in ("write", "publish"):
        connection.put(key if f == "write" else f"{key}.{value}", value)
        return None
    was_refused = False
    while True:
        held, number = connection.get(key)
        # A deposed leader gets the write too, and its refusal can overtake the acknowledgement of its successor.
        if was_refused and str(value) in (held or "").split():
            return None
        if f == "cas" and held != str(value[0]):
            raise Refused(f"cas-mismatch: it holds {held}")
        new = value[1] if f == "cas" else f"{held or ''} {value}".strip()
        if connection.put(key, new, number):
            return None
        if f == "cas":
            raise Refused("cas-mismatch: another client was first")
        was_refused = True


serve(Connection, perform)
