"""A client of one Cassandra server, by version 4 of its native protocol. Argument: the setting `consistency`."""
import json
import sys
import time

from lines import Refused, serve
from wire import Link, Reader, pack, sized

CONSISTENCY = sys.argv[1]
LEVELS = {"one": 1, "quorum": 4, "all": 5, "serial": 8}
ERROR, STARTUP, QUERY = 0, 1, 7
UNAVAILABLE, BOOTSTRAPPING, INVALID = 0x1000, 0x1002, 0x2200
WITH_TIMESTAMP, WITHOUT_METADATA, ROWS = 0x20, 0x02, 2
TABLE_ID = "5ba4ed00-0000-1000-8000-000000000001"


class Session(Link):
    def __init__(self, host, port, _seconds=None):
        super().__init__((host, port))
        self.ask(STARTUP, pack("h", 1) + sized("h", b"CQL_VERSION") + sized("h", b"3.0.0"))

    def ask(self, opcode, body, definite=()):
        self.send(pack("BBhB", 4, 0, 0, opcode) + sized("i", body))
        flags, opcode, length = self.receive(9).take("xBxxBi")
        answer = self.receive(length)
        for _warning in range(answer.take("h") if flags & 8 else 0):
            answer.sized("h")
        if opcode == ERROR:
            code, message = answer.take("i"), answer.sized("h").decode()
            raise (Refused if code in definite else RuntimeError)(f"{code:#06x}: {message}")
        return answer

    def query(self, statement, level, time_us=None, definite=(UNAVAILABLE, BOOTSTRAPPING, INVALID)):
        """The first column of the first row. The timestamp is the client's, as with the usual drivers."""
        options = pack("hBq", LEVELS[level], WITH_TIMESTAMP | WITHOUT_METADATA, time_us or time.time_ns() // 1000)
        answer = self.ask(QUERY, sized("i", statement.encode()) + options, definite)
        if answer.take("i") != ROWS:
            return None
        _flags, _columns, rows = answer.take("iii")
        return answer.sized("i") if rows else None

    def transaction(self, statement, condition):
        # "Unavailable" may come in a later round of Paxos, after a proposal that another server can still complete.
        if self.query(f"{statement} IF {condition}", "quorum", definite=(BOOTSTRAPPING, INVALID)) != b"\1":
            raise Refused("cas-mismatch")


def literal(value):
    return "null" if value is None else "'" + json.dumps(value).replace("'", "''") + "'"


def form(session, addresses, flush_seconds, servers):
    replication = {"class": "SimpleStrategy", "replication_factor": len(addresses)}
    # The last node is not among the servers if it joins late.
    peers = [Session(*addresses[f"n{number}"].rsplit(":", 1)) for number in range(2, int(servers) + 1)]
    # A server sends a new table only to those that its gossip has seen alive, which is later than they open their ports.
    # So each server creates the table itself. With one id, these are the same table.
    for server in [session, *peers]:
        server.query(f"CREATE KEYSPACE IF NOT EXISTS shakedown WITH replication = {replication}", "one")
        server.query(
            "CREATE TABLE IF NOT EXISTS shakedown.objects (k text PRIMARY KEY, v text, elements list<bigint>, never int) "
            f"WITH ID = {TABLE_ID} AND memtable_flush_period_in_ms = {flush_seconds}000", "one")
    for peer in peers:
        peer.close()


def perform(session, request):
    f, value, row = request["f"], request["value"], f"WHERE k = {literal(request.get('key', 0))}"
    if f == "form":
        return form(session, request["addresses"], *value)
    if f == "ready":
        level = "all" if int(value[0]) == len(request["addresses"]) else "quorum"
        return session.query("SELECT never FROM shakedown.objects WHERE k = 'ready'", level)
    if f == "status":
        started = Reader(session.query("SELECT gossip_generation FROM system.local WHERE key = 'local'", "one")).take("i")
        return {"uptime_ms": max(0, int((time.time() - started) * 1000))}
    if f == "read":
        return json.loads(session.query(f"SELECT v FROM shakedown.objects {row}", CONSISTENCY) or "null")
    if f == "list":
        elements = Reader(session.query(f"SELECT elements FROM shakedown.objects {row}", CONSISTENCY) or bytes(4))
        return elements.each(lambda: elements.take("4xq"))
    if f == "cas":
        return session.transaction(f"UPDATE shakedown.objects SET v = {literal(value[1])} {row}", f"v = {literal(value[0])}")
    change = f"v = {literal(value)}" if f == "write" else f"elements = elements + [{value}]"
    statement = f"UPDATE shakedown.objects SET {change} {row}"
    if CONSISTENCY == "serial":
        # Only a statement with a condition goes through Paxos; this one always holds.
        return session.transaction(statement, "never = null")
    return session.query(statement, CONSISTENCY, request["time_us"])


serve(Session, perform)
