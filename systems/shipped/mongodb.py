"""A client of one MongoDB server, which sends each command once. Arguments: the read concern and the write concern."""

from __future__ import annotations

import io
import json
import struct
import sys
from typing import Any

from lines import Refused, serve
from wire import Link

READ_CONCERN, W = sys.argv[1:3]
OP_MSG, PRIMARY = 2013, 1
ALREADY_INITIALIZED, NOT_YET_INITIALIZED, NOT_WRITABLE_PRIMARY, DUPLICATE_KEY = 23, 94, 10107, 11000
STRING, DOCUMENT, ARRAY, BINARY, BOOLEAN, NULL, INT64 = 2, 3, 4, 5, 8, 10, 18
# The BSON types of fixed size. Dates and timestamps are read as numbers.
FORMATS = {1: "<d", 7: "12s", BOOLEAN: "?", 9: "<q", 16: "<i", 17: "<Q", INT64: "<q", 19: "16s"}
RESTORE_BATCH = 1000

Document = dict[str, Any]


def encode(value: Any) -> tuple[int, bytes]:
    """Returns the BSON type and the bytes of a value."""
    if value is None:
        return NULL, b""
    if isinstance(value, int):
        kind = BOOLEAN if isinstance(value, bool) else INT64
        return kind, struct.pack(FORMATS[kind], value)
    if isinstance(value, str):
        return STRING, struct.pack("<i", len(value.encode()) + 1) + value.encode() + b"\0"
    fields = ((name, *encode(item)) for name, item in (value.items() if isinstance(value, dict) else enumerate(value)))
    body = b"".join(bytes([kind]) + f"{name}\0".encode() + data for name, kind, data in fields)
    return DOCUMENT if isinstance(value, dict) else ARRAY, struct.pack("<i", len(body) + 5) + body + b"\0"


def decode(kind: int, data: io.BytesIO) -> Any:
    if kind == NULL:
        return None
    if kind in FORMATS:
        return struct.unpack(FORMATS[kind], data.read(struct.calcsize(FORMATS[kind])))[0]
    length = int.from_bytes(data.read(4), "little")
    if kind == STRING:
        return data.read(length)[:-1].decode()
    if kind == BINARY:
        return data.read(length + 1)
    fields = {}
    while field_kind := data.read(1)[0]:
        name = bytes(iter(lambda: data.read(1)[0], 0)).decode()
        fields[name] = decode(field_kind, data)
    return fields if kind == DOCUMENT else list(fields.values())


class Connection:
    def __init__(self, host: str, port: int, _seconds: float = 0) -> None:
        self.link = Link((host, port))
        self.close = self.link.close

    def run(self, command: Document, database: str = "test", harmless: int = 0) -> Document:
        _, body = encode({**command, "$db": database})
        self.link.send(struct.pack("<iiiiIB", 21 + len(body), 0, 0, OP_MSG, 0, 0) + body)
        length = int.from_bytes(self.link.receive(21).read(4), "little")
        response = decode(DOCUMENT, self.link.receive(length - 21))
        if "writeConcernError" in response:
            raise RuntimeError(response["writeConcernError"]["errmsg"])
        for error in response.get("writeErrors", []) if response["ok"] else [response]:
            if error["code"] != harmless:
                is_definite = error["code"] in (NOT_WRITABLE_PRIMARY, DUPLICATE_KEY)
                raise (Refused if is_definite else RuntimeError)(f"{error.get('codeName', error['code'])}: {error['errmsg']}")
        return response

    def update(self, updates: list[Document], w: str = W) -> int:
        concern = {"w": int(w) if w.isdigit() else w, "j": True}
        return self.run({"update": "kv", "updates": updates, "writeConcern": concern})["n"]

    def find(self, query: Document, level: str, timeout_ms: int, mode: str = "primary") -> list[Document]:
        options = {"readConcern": {"level": level}, "maxTimeMS": timeout_ms, "$readPreference": {"mode": mode}}
        cursor = self.run({"find": "kv", "filter": query, **options})["cursor"]
        found = cursor["firstBatch"]
        while cursor["id"]:
            cursor = self.run({"getMore": cursor["id"], "collection": "kv"})["cursor"]
            found += cursor["nextBatch"]
        return found


def status(connection: Connection, _request: Document) -> Document:
    hello = connection.run({"hello": 1}, "admin")
    response = connection.run({"replSetGetStatus": 1}, "admin", harmless=NOT_YET_INITIALIZED)
    # The role must belong to the term.
    leads = hello["isWritablePrimary"] and response.get("myState") == PRIMARY
    # A new primary calls itself a secondary until it accepts writes.
    follows = hello.get("secondary") and hello.get("primary") not in (None, hello.get("me"))
    role = "primary" if leads else "secondary" if follows else "none"
    return {"role": role, "term": max(response.get("term", 0), 0)}


def initiate(connection: Connection, request: Document) -> None:
    members = [{"_id": number, "host": host} for number, host in enumerate(request["value"][0].split(","))]
    settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
    connection.run({"replSetInitiate": {"_id": "rs", "members": members, "settings": settings}}, "admin", harmless=ALREADY_INITIALIZED)


def step_up(_connection: Connection, request: Document) -> None:
    Connection(*request["addresses"][request["value"][0]].rsplit(":", 1)).run({"replSetStepUp": 1}, "admin")


def dump(connection: Connection, request: Document) -> None:
    # Only a current primary completes the first read, and the second one sees a single moment.
    connection.find({"_id": 0}, "linearizable", 2000)
    with open(request["value"][0], "w") as file:
        json.dump(connection.find({}, "snapshot", request["deadline_ms"]), file)


def load(connection: Connection, request: Document) -> None:
    with open(request["value"][0]) as file:
        updates = [{"q": {"_id": each["_id"]}, "u": each, "upsert": True} for each in json.load(file)]
    for first in range(0, len(updates), RESTORE_BATCH):
        connection.update(updates[first : first + RESTORE_BATCH], "majority")


PROCEDURES = {"status": status, "initiate": initiate, "step-up": step_up, "dump": dump, "load": load}


def perform(connection: Connection, request: Document) -> object:
    f, query, value = request["f"], {"_id": request.get("key")}, request["value"]
    if f in PROCEDURES:
        return PROCEDURES[f](connection, request)
    if f in ("read", "list"):
        level, mode = ("majority", "nearest") if request.get("own") else (READ_CONCERN, "primary")
        found = connection.find(query, level, request["deadline_ms"], mode)
        return found[0]["v"] if found else None
    if f == "cas":
        query["v"], value = value
    change = {"$push" if f == "append" else "$set": {"v": value}}
    if not connection.update([{"q": query, "u": change, "upsert": query.get("v") is None}]):
        raise Refused("cas-mismatch")
    return None


serve(Connection, perform)
