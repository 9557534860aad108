"""A client of Kafka. Arguments: the settings `acks` and `load`.

It asks its own node who leads a partition, and sends each request to that broker once. A log or a list is the records of one key.
What `write` sends goes where `load` says and is never read: it is for the prefill and for probes.
"""
import json
import sys
import time
from collections import namedtuple

from lines import Refused, serve
from wire import Link, Reader, pack, sized

ALL = -1
ACKS = ALL if sys.argv[1] == "all" else int(sys.argv[1])
LOAD = sys.argv[2] if len(sys.argv) > 2 else "partition"
TOPIC, PARTITIONS = b"shakedown", 8
# Requests, with the version in which they are made.
PRODUCE, FETCH, METADATA, CREATE_TOPICS, ELECT_LEADERS, REASSIGN = (0, 3), (1, 4), (3, 7), (19, 2), (43, 1), (45, 0)
DELETE_RECORDS, DESCRIBE_QUORUM, ALTER_CLIENT_QUOTAS = (21, 1), (55, 0), (49, 0)
METADATA_TOPIC = b"__cluster_metadata"
HIGH_WATERMARK = -1
NOT_ENOUGH_REPLICAS, TOPIC_EXISTS, ELECTION_NOT_NEEDED = 19, 36, 84
ERRORS = {1: "offset-out-of-range", 3: "unknown-partition", 6: "not-leader", 7: "timeout", 19: "not-enough-replicas",
          20: "not-enough-replicas-after-append", 39: "invalid-replica-assignment", 80: "preferred-leader-not-available"}

Partition = namedtuple("Partition", "leader epoch replicas in_sync")


def check(code, *harmless):
    """Only one error proves that a record was not appended. A leader says "not-leader" also of one that it has passed on."""
    if code and code not in harmless:
        raise (Refused if code == NOT_ENOUGH_REPLICAS else RuntimeError)(ERRORS.get(code, f"error {code}"))


def array(items):
    return pack("i", len(items)) + b"".join(items)


def of_topic(*partitions):
    return array([sized("h", TOPIC) + array(partitions)])


def skip_topic(answer):
    answer.take("i"), answer.sized("h")


def varint(number):
    number, data = number << 1, b""
    while number > 127:
        number, data = number >> 7, data + bytes([number & 127 | 128])
    return data + bytes([number])


def take_varint(reader):
    number = shift = 0
    while (byte := reader.read(1)[0]) > 127:
        number, shift = number | (byte & 127) << shift, shift + 7
    return (number | byte << shift) >> 1


def crc_of_byte(crc):
    for _ in range(8):
        crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc


def crc32c(data, table=tuple(map(crc_of_byte, range(256)))):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = table[crc & 255 ^ byte] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def batch(key, value):
    """Of one record, from a producer that is not idempotent."""
    texts = (json.dumps(part).encode() for part in (key, value))
    record = bytes(3) + b"".join(varint(len(text)) + text for text in texts) + bytes(1)
    now = time.time_ns() // 1_000_000
    checked = pack("hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + varint(len(record)) + record
    return pack("q", 0) + sized("i", pack("ibI", -1, 2, crc32c(checked)) + checked)


def records(data):
    """Offset, key and value of such batches, the last of which may be cut off."""
    batches = Reader(data)
    while batches.tell() + 12 <= len(data):
        offset, length = batches.take("qi")
        if batches.tell() + length > len(data):
            return
        record = Reader(batches.read(length)[49:])
        take_varint(record), record.read(3)
        yield offset, record.read(take_varint(record)), record.read(take_varint(record))


class Cluster:
    def __init__(self, host, port, _seconds):
        self.address, self.links, self.known = f"{host}:{port}", {}, {}

    def link(self, address: str) -> Link:
        """Returns the connection to a broker, and opens it at its first use."""
        if address not in self.links:
            try:
                self.links[address] = Link(address.rsplit(":", 1))
            except OSError as error:
                raise Refused(f"connect: {error}", reconnect=True)
        return self.links[address]

    @property
    def own(self) -> Link:
        return self.link(self.address)

    def close(self):
        for link in self.links.values():
            link.close()

    def ask(self, link, api, body):
        link.send(sized("i", pack("hhi", *api, 0) + sized("h", b"shakedown") + body))
        answer = link.receive(link.receive(4).take("i"))
        answer.take("i")
        return answer

    def partitions(self, link=None):
        answer = self.ask(link or self.own, METADATA, array([sized("h", TOPIC)]) + b"\0")
        answer.take("i")
        answer.each(lambda: (answer.take("i"), answer.sized("h"), answer.take("i"), answer.sized("h")))  # brokers
        answer.sized("h")
        check(answer.take("8xh"))
        answer.sized("h"), answer.take("b")
        for _ in range(answer.take("i")):
            index, leader, epoch = answer.take("2xiii")
            replicas, in_sync, _offline = (answer.each(lambda: answer.take("i")) for _ in range(3))
            self.known[index] = Partition(leader, epoch, replicas, in_sync)
        return self.known

    def leader(self, partition, request):
        try:
            address = request["addresses"].get(f"n{(self.known or self.partitions())[partition].leader}")
            if address is None:
                raise RuntimeError("the partition has no leader")
            return self.link(address)
        except Refused:
            raise
        except Exception as error:
            raise Refused(f"connect: {error}", reconnect=True)

    def produce(self, partition, request, key, value, acks):
        body = pack("hhi", -1, acks, request["deadline_ms"]) + of_topic(pack("i", partition) + sized("i", batch(key, value)))
        answer = self.ask(self.leader(partition, request), PRODUCE, body)
        skip_topic(answer)
        code, offset = answer.take("8xhq")
        check(code)
        return offset

    def fetch(self, partition, request, offset):
        """Offsets and values of the request's key, from an offset to the end."""
        # A broker that only believes it leads would answer from an old log. It can't commit a record, so one marks the end.
        end = self.produce(partition, request, None, None, ALL)
        wanted, found = json.dumps(request["key"]).encode(), []
        while offset < end:
            body = pack("iiiib", -1, 100, 1, 1 << 20, 0) + of_topic(pack("iqi", partition, offset, 1 << 20))
            answer = self.ask(self.leader(partition, request), FETCH, body)
            answer.take("i"), skip_topic(answer)
            check(answer.take("8xh16x"))
            answer.each(lambda: answer.take("qq"))  # aborted transactions
            for at, key, value in records(answer.sized("i") or b""):
                offset = at + 1
                if key == wanted:
                    found.append([at, json.loads(value)])
        return found

    def form(self, count):
        brokers = array([pack("i", number + 1) for number in range(count)])
        assignments = array([pack("i", index) + brokers for index in range(PARTITIONS)])
        topic = sized("h", TOPIC) + pack("ih", -1, -1) + assignments + array([])
        answer = self.ask(self.own, CREATE_TOPICS, array([topic]) + pack("ib", 10_000, 0))
        answer.take("i"), skip_topic(answer)
        check(answer.take("h"), TOPIC_EXISTS)

    def elect(self):
        partitions = of_topic(*(pack("i", index) for index in range(PARTITIONS)))
        answer = self.ask(self.own, ELECT_LEADERS, b"\0" + partitions + pack("i", 10_000))
        check(answer.take("4xh"))
        skip_topic(answer)
        answer.each(lambda: (check(answer.take("4xh"), ELECTION_NOT_NEEDED), answer.sized("h")))

    def hand_over(self, heir):
        if any(heir not in partition.in_sync for partition in self.partitions().values()):
            return "not in sync"
        replicas = sorted(self.known[0].replicas, key=lambda broker: broker != heir)
        # This request has only the compact form: a length is one more, in a byte, and a zero ends each structure.
        order = pack(f"B{len(replicas)}ix", len(replicas) + 1, *replicas)
        partitions = pack("B", PARTITIONS + 1) + b"".join(pack("i", index) + order for index in range(PARTITIONS))
        body = pack("xiBB", 10_000, 2, len(TOPIC) + 1) + TOPIC + partitions + bytes(2)
        check(self.ask(self.own, REASSIGN, body).take("5xh"))
        self.elect()
        return "done"

    def delete_records(self, request: dict) -> None:
        """Deletes the committed records of partition 0."""
        body = of_topic(pack("iq", 0, HIGH_WATERMARK)) + pack("i", 10_000)
        answer = self.ask(self.leader(0, request), DELETE_RECORDS, body)
        answer.take("i"), skip_topic(answer)
        check(answer.take("16xh"))

    def write_metadata(self, key: int, size: int) -> None:
        """Appends a record of about `size` bytes to the KRaft log, by changing the quota of a client with a long name."""
        entity = array([sized("h", b"client-id") + sized("h", str(key).ljust(size, "x").encode())])
        change = array([sized("h", b"producer_byte_rate") + pack("db", time.time_ns() // 1000, 0)])
        check(self.ask(self.own, ALTER_CLIENT_QUOTAS, array([entity + change]) + b"\0").take("8xh"))

    def in_sync_at_leader(self, request: dict) -> int:
        """Returns the smallest number of in-sync replicas that the leader of partition 0 reports."""
        self.partitions()
        partitions = self.partitions(self.leader(0, request))
        return min(len(partition.in_sync) for partition in partitions.values())

    def lagging_controllers(self, request: dict, broker: str) -> int:
        """Returns how many controllers, other than that of this client's node, lack committed metadata."""
        body = pack("xBB", 2, len(METADATA_TOPIC) + 1) + METADATA_TOPIC + pack("Bixxx", 2, 0)
        response = self.ask(self.link(request["addresses"][broker]), DESCRIBE_QUORUM, body)
        check(response.take("xh"))
        code, high_watermark, voters = response.take(f"{len(METADATA_TOPIC) + 7}xh8xqB")
        check(code)
        log_ends = dict(response.take("iqx") for _ in range(voters - 1))
        return sum(end < high_watermark for voter, end in log_ends.items() if f"n{voter}" != request["node"])


def perform(cluster, request):
    f, key, value = request["f"], request.get("key"), request["value"]
    if f == "form":
        return cluster.form(len(request["addresses"]))
    if f == "status":
        partitions = cluster.partitions()
        leader, epoch, *_ = partitions[0]
        in_sync = min(len(partition.in_sync) for partition in partitions.values())
        return {"leader": f"n{leader}" if leader > 0 else None, "epoch": epoch, "in_sync": in_sync}
    if f == "in-sync-at-leader":
        return cluster.in_sync_at_leader(request)
    if f == "lagging-controllers":
        return cluster.lagging_controllers(request, value[0])
    if f == "delete-records":
        return cluster.delete_records(request)
    if f == "elect":
        return cluster.elect()
    if f == "hand-over":
        return cluster.hand_over(int(value[0][1:]))
    if f == "write" and LOAD == "metadata":
        return cluster.write_metadata(key, len(str(value)))
    if f == "write" and LOAD == "partitions":
        return cluster.produce(key % PARTITIONS, request, key, value, ACKS)
    partition = 0 if f == "write" else 1 + key % (PARTITIONS - 1)
    if f == "poll":
        return cluster.fetch(partition, request, value)
    if f == "list":
        return [value for _offset, value in cluster.fetch(partition, request, 0)]
    return cluster.produce(partition, request, key, value, ACKS)


serve(Cluster, perform)
