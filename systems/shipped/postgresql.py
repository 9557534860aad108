"""A client of one PostgreSQL server, by the simple queries of its protocol. Arguments: isolation level, which reads."""
import json
import socket
import struct
import sys

from lines import Refused, serve

isolation, reads = sys.argv[1:3]
# Errors after which nothing of the transaction has happened: what the client got wrong, conflicts, a server that only
# reads or starts (0A: a standby, asked for a serializable transaction). One that is shut down may have committed before.
DEFINITE = ("0A", "22", "23", "25", "40001", "40P01", "42", "57P03")


class Connection:
    def __init__(self, host, port, seconds):
        self.socket = socket.create_connection((host, port), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        start = b"user\0postgres\0database\0postgres\0\0"
        self.socket.sendall(struct.pack("!ii", len(start) + 8, 196608) + start)
        self.answer()
        try:
            self.query("CREATE TABLE IF NOT EXISTS kv (k bigint PRIMARY KEY, v text NOT NULL)")
        except Refused:
            pass  # another client was first, or this server only reads

    def close(self):
        self.socket.close()

    def query(self, text):
        """All rows of all statements; a failed one undoes them all."""
        text = text.encode() + b"\0"
        self.socket.sendall(b"Q" + struct.pack("!i", len(text) + 4) + text)
        return self.answer()

    def answer(self):
        rows, error = [], None
        while True:
            head = self.input.read(5)
            if len(head) < 5:
                raise EOFError("the server closed the connection")
            kind, length = struct.unpack("!ci", head)
            body = self.input.read(length - 4)
            if kind == b"T":
                rows.append([])
            elif kind == b"D":
                size = struct.unpack("!i", body[2:6])[0]
                rows[-1].append(None if size < 0 else body[6 : 6 + size].decode())
            elif kind == b"R" and body[:4] != b"\0\0\0\0":
                raise Refused("the server wants a password")
            elif kind in b"EN":
                fields = {part[:1]: part[1:].decode() for part in body.split(b"\0") if part}
                code, message = fields[b"C"], fields[b"M"]
                if kind == b"E":
                    error = error or (code, message)
                elif fields[b"S"] == "WARNING" and "synchronous replication" in message:
                    # The commit is on this server only, and may be lost with it.
                    raise RuntimeError(message)
            elif kind == b"Z":
                if body != b"I":
                    self.query("ROLLBACK")
                if error:
                    code, message = error
                    if code.startswith(DEFINITE):
                        raise Refused(f"{code}: {message}")
                    raise RuntimeError(f"{code}: {message}")
                return rows


def first(rows):
    return rows[0] if rows else None


def step(kind, key, value):
    if kind == "r":
        return f"SELECT v FROM kv WHERE k = {key}"
    new = "excluded.v" if kind == "w" else "kv.v || ' ' || excluded.v"
    return f"INSERT INTO kv VALUES ({key}, '{value}') ON CONFLICT (k) DO UPDATE SET v = {new}"


def held(key, text):
    """What a read within a transaction gives: keys from 2^40 to 2^44 name lists."""
    return numbers(text) if 1 << 40 <= key < 1 << 44 else text


def numbers(text):
    return [int(word) for word in text.split()] if text else []


def perform(connection, request):
    f, key, value = request["f"], request.get("key"), request["value"]
    if f == "write-batch":
        rows = ", ".join(f"({k}, '{v}')" for k, v in json.loads(value[0]))
        connection.query(f"INSERT INTO kv VALUES {rows} ON CONFLICT (k) DO UPDATE SET v = excluded.v")
        return None
    if f == "ping":
        connection.query("SELECT v FROM kv LIMIT 0")
        return None
    steps = {
        "read": [["r", key, None]],
        "list": [["r", key, None]],
        "write": [["w", key, value]],
        "append": [["append", key, value]],
        "txn": value,
    }.get(f)
    if f == "cas":
        sql = f"UPDATE kv SET v = '{value[1]}' WHERE k = {key} AND v = '{value[0]}' RETURNING v"
        if not connection.query(sql)[0]:
            raise Refused("cas-mismatch: it holds something else")
        return None
    # Standbys answer reads from what they have received so far.
    guard = "SELECT pg_is_in_recovery()"
    level = "READ COMMITTED" if request.get("own") else isolation
    sql = "; ".join([f"BEGIN ISOLATION LEVEL {level}", guard, *(step(*each) for each in steps), "COMMIT"])
    standby, *found = connection.query(sql)
    if standby == ["t"] and reads == "primary" and not request.get("own"):
        raise Refused("standby: it may be behind")
    found = [first(rows) for rows in found]
    if f == "txn":
        read = iter(found)
        return [
            [kind, k, held(k, next(read)) if kind == "r" else given] for kind, k, given in steps
        ]
    return numbers(found[0]) if f == "list" else first(found)


serve(Connection, perform)
