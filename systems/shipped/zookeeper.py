"""A client of one ZooKeeper server. Argument: `sync` if it must catch up with its leader before each read, else anything."""
import socket
import struct
import sys

from lines import Refused, serve

fresh = sys.argv[1] == "sync"
CREATE, GET, SET, SYNC = 1, 4, 5, 9
DELETE, GET_ACL, SET_ACL, CHILDREN, MULTI = 2, 6, 7, 12, 14
RECONFIG, AUTH = 16, 100
CREATE_CONTAINER, CLOSE_SESSION = 19, -11
EPHEMERAL_SEQUENTIAL, CONTAINER = 3, 4
AUTH_XID = -4
ANY_VERSION = -1
NO_NODE, BAD_VERSION, EXISTS, NOT_EMPTY = -101, -103, -110, -111
TRAFFIC = "/traffic"


def text(value):
    data = value.encode()
    return struct.pack("!i", len(data)) + data


# One entry: all permissions, for whoever connects.
ANYBODY = struct.pack("!ii", 1, 31) + text("world") + text("anyone")


class Failed(Exception):
    def __init__(self, code):
        super().__init__(f"error {code}")
        self.code = code


class Connection:
    def __init__(self, host, port, seconds):
        self.socket = socket.create_connection((host, port), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.number = 0
        self.send(struct.pack("!iqiq", 0, 0, 30000, 0) + text("\0" * 16))
        self.receive()

    def close(self):
        self.socket.close()

    def send(self, data):
        self.socket.sendall(struct.pack("!i", len(data)) + data)

    def receive(self):
        length = self.input.read(4)
        if len(length) < 4:
            raise EOFError("the server closed the connection")
        return self.input.read(struct.unpack("!i", length)[0])

    def ask(self, kind, data):
        self.number += 1
        self.send(struct.pack("!ii", self.number, kind) + data)
        answer = self.receive()
        number, _, error = struct.unpack("!iqi", answer[:16])
        if number != self.number:
            raise RuntimeError(f"an answer to request {number}, not {self.number}")
        if error:
            raise Failed(error)
        return answer[16:]

    def get(self, path, is_local=False):
        """What a node holds and its version; nothing where there is none."""
        if fresh and not is_local:
            self.ask(SYNC, text(path))
        try:
            answer = self.ask(GET, text(path) + b"\0")
        except Failed as error:
            if error.code == NO_NODE:
                return None, None
            raise
        length = struct.unpack("!i", answer[:4])[0]
        version = struct.unpack("!i", answer[4 + length + 32 : 4 + length + 36])[0]
        return answer[4 : 4 + length].decode(), version

    def put(self, path, value, version):
        """Whether that version was replaced; none: there was no node; -1: whatever there was."""
        try:
            if version is None:
                self.ask(CREATE, text(path) + text(value) + ANYBODY + struct.pack("!i", 0))
            else:
                self.ask(SET, text(path) + text(value) + struct.pack("!i", version))
            return True
        except Failed as error:
            if error.code in (NO_NODE, BAD_VERSION, EXISTS):
                return False
            raise

    def configuration(self) -> list[str]:
        """Returns a line for each server, and then one with the version."""
        self.ask(SYNC, text("/zookeeper/config"))
        config, _ = self.get("/zookeeper/config")
        return config.splitlines()

    def members(self) -> list[str]:
        """Returns the lines of the configuration that describe voters."""
        return [line for line in self.configuration() if ":participant" in line]

    def check_other_voters(self, server: str) -> int:
        """Fails if a server other than this one, such as `server.2`, is an observer. Returns the version of the configuration."""
        *servers, version = self.configuration()
        for line in servers:
            if ":observer" in line and not line.startswith(f"{server}="):
                raise Refused(f"another server is an observer: {line}")
        return int(version.partition("=")[2], 16)

    def reconfigure(self, joining: str = "", leaving: str = "", version: int = ANY_VERSION) -> None:
        """Adds or removes a server as the superuser. Repeating a change is harmless."""
        self.send(struct.pack("!iii", AUTH_XID, AUTH, 0) + text("digest") + text("super:shakedown"))
        self.receive()
        null = struct.pack("!i", -1)
        self.ask(RECONFIG, b"".join(text(part) if part else null for part in (joining, leaving, "")) + struct.pack("!q", version))

    def attempt(self, kind: int, data: bytes) -> None:
        """Sends a request that the state of the tree may rule out."""
        try:
            self.ask(kind, data)
        except Failed as error:
            if error.code not in (NO_NODE, BAD_VERSION, EXISTS, NOT_EMPTY):
                raise

    def dump(self, path: str) -> dict:
        """Returns the metadata and the permissions of this server's nodes from `path` down."""
        try:
            response = self.ask(CHILDREN, text(path) + b"\0")
        except Failed as error:
            if error.code == NO_NODE:
                return {}
            raise
        count, offset, nodes = struct.unpack_from("!i", response)[0], 4, {}
        for _ in range(count):
            end = offset + 4 + struct.unpack_from("!i", response, offset)[0]
            nodes.update(self.dump(f"{path}/{response[offset + 4 : end].decode()}"))
            offset = end
        names = ("czxid", "mzxid", "version", "cversion", "aversion", "length", "children", "pzxid")
        stat = dict(zip(names, struct.unpack_from("!qq16xiii8xiiq", response, offset)))
        return {**nodes, path: {**stat, "permissions": struct.unpack_from("!4xi", self.ask(GET_ACL, text(path)))[0]}}


def new_node(path: str, flags: int = 0) -> bytes:
    return text(path) + text("") + ANYBODY + struct.pack("!i", flags)


def send_traffic(connection: Connection, kind: str, name: str, *arguments: str) -> None:
    path, any_version = f"{TRAFFIC}/{name}", struct.pack("!i", -1)
    if kind == "create":
        connection.attempt(CREATE, new_node(TRAFFIC))
        connection.attempt(CREATE, new_node(path, int(arguments[0])))
    elif kind == "delete-node":
        connection.attempt(DELETE, text(path) + any_version)
    elif kind == "set-acl":
        acl = struct.pack("!ii", 1, int(arguments[0])) + text("world") + text("anyone")
        connection.attempt(SET_ACL, text(path) + acl + any_version)
    else:
        child, version = f"{path}/{arguments[0]}", struct.pack("!i", int(arguments[1]))
        steps = [(CREATE, new_node(child)), (SET, text(path) + text(child) + version), (DELETE, text(child) + any_version), (-1, b"")]
        connection.attempt(MULTI, b"".join(struct.pack("!i?i", kind, kind == -1, -1) + data for kind, data in steps))


def create_ephemeral(connection: Connection, name: str) -> None:
    """Creates an ephemeral node in a container, from a session that then ends. The server must delete both."""
    session = Connection(*connection.socket.getpeername(), connection.socket.gettimeout())
    try:
        session.attempt(CREATE_CONTAINER, new_node(f"/container-{name}", CONTAINER))
        session.attempt(CREATE, new_node(f"/container-{name}/lock-", EPHEMERAL_SEQUENTIAL))
        session.ask(CLOSE_SESSION, b"")
    finally:
        session.close()


def check_serving(node: str, request: dict) -> None:
    """Fails unless the server accepts a session, which it does only once it has caught up with the leader."""
    host, port = request["addresses"][node].rsplit(":", 1)
    Connection(host, int(port), request["deadline_ms"] / 1000).close()


def perform(connection, request):
    if request["f"] in ("create", "delete-node", "set-acl", "multi"):
        return send_traffic(connection, request["f"], *request["value"])
    if request["f"] == "create-ephemeral":
        return create_ephemeral(connection, *request["value"])
    if request["f"] == "dump":
        return connection.dump(TRAFFIC)
    if request["f"] == "members":
        return connection.members()
    if request["f"] == "remove-member":
        return connection.reconfigure(leaving=request["value"][0])
    if request["f"] == "set-member":
        return connection.reconfigure(joining=request["value"][0])
    if request["f"] == "check-other-voters":
        connection.check_other_voters(request["value"][0])
        return None
    if request["f"] == "demote":
        # The version keeps two demotions at the same time from both passing the check.
        specification = request["value"][0]
        version = connection.check_other_voters(specification.partition("=")[0])
        return connection.reconfigure(joining=specification, version=version)
    if request["f"] == "check-serving":
        return check_serving(request["value"][0], request)
    if request["f"] == "add-member":
        node, specification = request["value"]
        check_serving(node, request)
        return connection.reconfigure(joining=specification)
    f, path, value = request["f"], f"/{request['key']}", request["value"]
    if f in ("read", "list"):
        held, _ = connection.get(path, request.get("own"))
        return [int(word) for word in held.split()] if f == "list" and held else held
    if f == "delete":
        return connection.attempt(DELETE, text(path) + struct.pack("!i", -1))
    if f == "write":
        # Refused for certain, it may be asked again in the other form.
        while not (connection.put(path, str(value), -1) or connection.put(path, str(value), None)):
            pass
        return None
    while True:
        held, version = connection.get(path)
        if f == "cas" and held != str(value[0]):
            raise Refused(f"cas-mismatch: it holds {held}")
        new = str(value[1]) if f == "cas" else f"{held or ''} {value}".strip()
        if connection.put(path, new, version):
            return None
        if f == "cas":
            raise Refused("cas-mismatch: another client was first")


serve(Connection, perform)
