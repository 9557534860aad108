"""All clients of FlinkJob.java. Arguments: the file that the job reads, the folder that it writes to.

An operation is done when its answer is in the output. A list has the elements of the job's state, each as often as the
output has the answer to its append: what is lost or doubled in either of them shows.

Further arguments name a step of the section `backup`, and its parameters. A backup has `manifest.json`, and in `shared/` the
files that a restore puts into the shared directory: a snapshot of the job, and the output that belongs to it.
"""
from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import socket
import struct
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

LEADER = b"/flink/default/leader/dispatcher/connection_info"
# Maximum wait in each phase of a backup; it exceeds `execution.checkpointing.timeout`.
BACKUP_TIMEOUT_SECONDS = 40


class Output:
    """What the job has published. Files that it has not committed begin with a dot; only `direct` grows."""

    def __init__(self, folder):
        self.folder, self.lock, self.looked = folder, threading.Lock(), 0
        self.read, self.answers = {}, {}
        self.input_start = 0

    def look(self, since):
        """The answers by id, as they were at that time or later."""
        with self.lock:
            if self.looked <= since:
                self.looked = time.monotonic()
                self.catch_up()
            return self.answers

    def catch_up(self):
        if (start := input_start()) != self.input_start:
            # A restore has replaced the output.
            self.read, self.answers, self.input_start = {}, {}, start
        names = {name for name in os.listdir(self.folder) if not name.startswith(".")}
        shrunk = "direct" in names and os.path.getsize(f"{self.folder}/direct") < self.read.get("direct", 0)
        if shrunk or self.read.keys() - names:
            # A power loss has taken some.
            self.read, self.answers = {}, {}
        for name in names - (self.read.keys() - {"direct"}):
            with open(f"{self.folder}/{name}", "rb") as file:
                file.seek(self.read.get(name, 0))
                *lines, unfinished = file.read().split(b"\n")
                self.read[name] = file.tell() - len(unfinished)
            for line in lines:
                asked, _, value = line.decode().partition("\t")
                self.answers.setdefault(asked, []).append(value)


def input_start() -> int:
    """Returns the offset below which the last restore has dropped all requests."""
    try:
        return int(Path(f"{INPUT}.start").read_text())
    except FileNotFoundError:
        return 0


def through_job(f, key, value, seconds):
    end = time.monotonic() + seconds
    asked = f"{key}+{value}" if f == "append" else os.urandom(8).hex()
    values = map(json.dumps, value if f == "cas" else [value])
    with open(INPUT, "ab", buffering=0) as file:
        file.write("\t".join([json.dumps(key), asked, f, *values]).encode() + b"\n")
    while not (answers := OUTPUT.look(time.monotonic() - 0.05).get(asked)):
        if time.monotonic() > end:
            raise TimeoutError("the job has not answered")
        time.sleep(0.05)
    answer = json.loads(answers[0])
    if f == "list":
        # The look that found this answer may have missed a file that was committed just before.
        published = OUTPUT.look(time.monotonic())
        return [element for element in answer for _ in published.get(f"{key}+{element}", [])]
    return answer


def status(request, seconds):
    """Every job manager answers for the leader, and only ZooKeeper knows which that is."""
    host, port = request["address"].rsplit(":", 1)
    socket.create_connection((host, port), seconds).close()
    with socket.create_connection((host, 2181), seconds) as connection, connection.makefile("rb") as answers:
        def ask(packet):
            connection.sendall(struct.pack(">i", len(packet)) + packet)
            return answers.read(struct.unpack(">i", answers.read(4))[0])

        ask(struct.pack(">iqiqi16s", 0, 0, 4000, 0, 16, b""))  # a new session
        data = ask(struct.pack(">iii", 1, 4, len(LEADER)) + LEADER + b"\0")  # getData
        ask(struct.pack(">ii", 2, -11))  # closeSession
    leader = re.search(rb"flink@([^/]+):\d+/", data)
    return {"leader": leader and leader[1].decode()}


def run_operation(address: str, path: str, body: dict[str, str]) -> dict[str, Any]:
    """Triggers an asynchronous operation of the REST API, and returns its result."""
    def send(method: str, target: str, content: str | None = None) -> Any:
        connection.request(method, target, content)
        response = connection.getresponse()
        if response.status >= 300:
            sys.exit(f"{method} {target}: {response.status} {response.read(300).decode(errors='replace')}")
        return json.load(response)

    connection = http.client.HTTPConnection(address, timeout=BACKUP_TIMEOUT_SECONDS)
    deadline = time.monotonic() + BACKUP_TIMEOUT_SECONDS
    trigger = send("POST", path, json.dumps(body))["request-id"]
    while not (result := send("GET", f"{path}/{trigger}").get("operation")):
        if time.monotonic() > deadline:
            sys.exit(f"POST {path}: not completed within {BACKUP_TIMEOUT_SECONDS} s")
        time.sleep(0.1)
    if failure := result.get("failure-cause") or result.get("failureCause"):
        sys.exit(f"POST {path}: {failure['stack-trace'].splitlines()[0]}")
    return result


def copy_checkpoint(job: str, into: Path, copied: list[str]) -> tuple[Path, list[str]]:
    """Copies the newest checkpoint, except for shared files in `copied`. Returns the copy, and all shared files that it uses."""
    def newest() -> Path | None:
        complete = (metadata.parent for metadata in source.glob("chk-*/_metadata"))
        return max(complete, key=lambda path: int(path.name.removeprefix("chk-")), default=None)

    source, target = SHARED / "checkpoints" / job, into / "checkpoints" / job
    deadline = time.monotonic() + BACKUP_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        try:
            if checkpoint := newest():
                copy = shutil.copytree(checkpoint, target / checkpoint.name, copy_function=shutil.copyfile)
                metadata = (copy / "_metadata").read_bytes()
                used = [name for name in os.listdir(source / "shared") if name.encode() in metadata]
                (target / "shared").mkdir()
                for name in set(used) - set(copied):
                    shutil.copyfile(source / "shared" / name, target / "shared" / name)
                # Flink deletes the files of a checkpoint only after a newer one is complete.
                if newest() == checkpoint:
                    return copy, used
        except (FileNotFoundError, shutil.Error):
            pass
        shutil.rmtree(target, ignore_errors=True)
        time.sleep(0.05)
    sys.exit(f"no checkpoint in {source} lasted long enough to be copied; raise checkpoint.seconds")


def source_position(snapshot: Path) -> int:
    """Returns how many bytes of the input a savepoint or checkpoint has consumed."""
    metadata = (snapshot / "_metadata").read_bytes()
    # The operator state `position`: its mode, one offset, and an inline stream, which has a name and a length before its data.
    handle = re.search(rb"\x00\x08position.\x00\x00\x00\x01(.{8})\x01(..)", metadata, re.DOTALL)
    if not handle:
        sys.exit(f"cannot find the position of the source in {snapshot}/_metadata")
    offset, name_length = struct.unpack(">qH", handle[1] + handle[2])
    return int(struct.unpack_from(">q", metadata, handle.end() + name_length + 4 + offset)[0])


def requests_between(start: int, end: int) -> dict[str, str]:
    """Returns the keys of the requests in this range of the input, by id."""
    lines = Path(INPUT).read_bytes()[start:end].decode().splitlines()
    return {asked: key for key, asked, *_ in (line.split("\t") for line in lines)}


def committed_output(start: int, end: int) -> str:
    """Returns the job's output for this range of the input. The sink commits it only after the snapshot."""
    answers = OUTPUT.look(time.monotonic())
    pending = {key for asked, key in requests_between(max(start, input_start()), end).items() if asked not in answers}
    # The output for one key is committed in order, so a read waits for all that precedes it. `list` accepts any key.
    with ThreadPoolExecutor(max(len(pending), 1)) as pool:
        list(pool.map(lambda key: through_job("list", json.loads(key), None, BACKUP_TIMEOUT_SECONDS), pending))
    answers = OUTPUT.look(time.monotonic())
    return "".join(f"{asked}\t{answer}\n" for asked in requests_between(start, end) for answer in answers.get(asked, []))


def back_up(address: str, job: str, backup: str, base: str | None = None) -> None:
    """Takes a savepoint, or a checkpoint as an increment to `base`, and adds the output up to its position."""
    files = Path(backup, "shared")
    acknowledged = set(OUTPUT.look(time.monotonic()))
    previous = json.loads(Path(base, "manifest.json").read_text()) if base else {"position": 0}
    start = previous["position"]
    if base and (SHARED / "checkpoints").exists():
        run_operation(address, f"/jobs/{job}/checkpoints", {})
        snapshot, shared_files = copy_checkpoint(job, files, previous["shared-files"])
    else:
        savepoint = run_operation(address, f"/jobs/{job}/savepoints", {"target-directory": f"file://{files}"})
        snapshot, shared_files = files / Path(savepoint["location"]).name, []
    position = source_position(snapshot)
    # Unless the output is exactly-once, it is ahead of a job that has just restarted.
    if position < start or acknowledged & requests_between(position, os.path.getsize(INPUT)).keys():
        sys.exit("the snapshot lacks acknowledged requests, because the job is still replaying its input")
    (files / "output").mkdir()
    (files / "output" / f"restored-{start}-{position}").write_text(committed_output(start, position))
    manifest = {"snapshot": str(snapshot.relative_to(files)), "position": position, "shared-files": shared_files}
    Path(backup, "manifest.json").write_text(json.dumps(manifest))


def restore(node_number: str, config: str, backup: str) -> None:
    """Makes a node start from the backup's snapshot. The first node also replaces the shared files and empties the input."""
    snapshot = SHARED / json.loads(Path(backup, "manifest.json").read_text())["snapshot"]
    with open(config, "a") as file:
        file.write(f'execution.state-recovery.path: "file://{snapshot}"\n')
    if node_number != "1":
        return
    # The output directory stays, because clients and the preparation of other nodes use it meanwhile.
    output = Path(OUTPUT.folder)
    for path in {*SHARED.iterdir(), *output.iterdir()} - {output}:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
    files = Path(backup, "shared")
    for path in sorted(files.rglob("*")):
        if path.is_dir():
            (SHARED / path.relative_to(files)).mkdir(exist_ok=True)
        else:
            shutil.copyfile(path, SHARED / path.relative_to(files))
    # A later power loss must not undo the restore.
    for path in [*SHARED.rglob("*"), SHARED]:
        descriptor = os.open(path, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)
    # This comes last, because it also makes the clients read the output again.
    Path(f"{INPUT}.new").write_text(str(os.path.getsize(INPUT)))
    os.replace(f"{INPUT}.new", f"{INPUT}.start")


def serve(request, printing):
    f, seconds = request["f"], request["deadline_ms"] / 1000
    try:
        if f == "status":
            value = status(request, seconds)
        elif f == "ready":
            value = through_job("read", request["node"], None, seconds)
        else:
            value = through_job(f, request["key"], request["value"], seconds)
        mismatch = f == "cas" and not value
        answer = {"type": "fail", "error": "cas-mismatch"} if mismatch else {"type": "ok", "value": value}
    except Exception as error:
        answer = {"type": "info", "error": f"{type(error).__name__}: {error}"}
    with printing:
        print(json.dumps({"id": request["id"], **answer}), flush=True)


INPUT, OUTPUT, PRINTING = sys.argv[1], Output(sys.argv[2]), threading.Lock()
SHARED = Path(OUTPUT.folder).parent
if sys.argv[3:4] == ["back-up"]:
    back_up(*sys.argv[4:])
elif sys.argv[3:4] == ["restore"]:
    restore(*sys.argv[4:])
else:
    for received in sys.stdin:
        threading.Thread(target=serve, args=(json.loads(received), PRINTING)).start()
