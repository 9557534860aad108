"""Servers, stalled system calls and power losses for the reproductions in this directory. ../findings.md describes them.

A reproduction runs as root, in network, mount and PID namespaces of its own. It can reach only its own loopback interface, and
its processes and mounts end with it.
"""

from __future__ import annotations

import argparse
import fcntl
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

EXAMPLES = Path(__file__).resolve().parents[3] / "systems" / "examples"
JAVA = ["java", "-Xmx192m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]

# From the kernel's include/uapi/linux/ext4.h.
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2


class Defect(Exception):
    """The store misbehaved. Any other exception means that the scenario could not be set up."""


def eventually(condition: Callable[[], object], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


def wait_for(what: str, condition: Callable[[], object]) -> None:
    if not eventually(condition, 90):
        raise TimeoutError(f"waited 90 s for {what}")


def fsync(path: Path) -> None:
    """Syncs a file or directory. A control calls this where the store does not."""
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)
    print(f"control: synced {path.name}")


class Server:
    """A process that can be killed and restarted, and whose system calls can be stalled."""

    def __init__(self, name: str, command: Sequence[object], logs: Path) -> None:
        self.name = name
        self.command = [str(argument) for argument in command]
        self.log = logs / f"{name}.log"
        self.trace = logs / f"{name}.strace"
        self.process: subprocess.Popen[bytes] | None = None
        self.tracer: subprocess.Popen[bytes] | None = None
        self.log_start = 0

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, start_new_session=True)

    def has_exited(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def send(self, number: signal.Signals) -> None:
        assert self.process
        self.process.send_signal(number)

    def kill(self) -> None:
        """Sends SIGKILL to the server and its children. A stalled call does not continue."""
        if self.process and not self.has_exited():
            os.killpg(self.process.pid, signal.SIGKILL)
        self.resume()
        if self.process:
            self.process.wait()

    def stall(self, calls: str, when: str = "enter", path: Path | None = None) -> None:
        """Makes each thread wait when it enters or exits one of these system calls, until `resume` or `kill`."""
        assert self.process
        command = ["strace", "-fy", "-p", str(self.process.pid), "-e", f"trace={calls}", "-e", "signal=none"]
        command += ["-e", f"inject={calls}:delay_{when}=600s", *(["-P", str(path)] if path else [])]
        with self.trace.open("wb") as trace:
            self.tracer = subprocess.Popen(command, stderr=trace)
        wait_for("strace to attach", lambda: " attached" in self.trace.read_text())

    def stalled_call(self) -> str | None:
        """Returns the name and file of the first call that waits, if there is one."""
        call = re.search(r"(\w+)\(\d+<[^>]*/([^>]*)>", self.trace.read_text())
        return f"{call[1]}({call[2]})" if call else None

    def resume(self) -> None:
        if self.tracer:
            self.tracer.kill()
            self.tracer.wait()
            self.tracer = None

    def logged(self, text: str) -> list[str]:
        """Returns the lines that contain `text` and were logged since the last start."""
        lines = self.log.read_bytes()[self.log_start :].decode(errors="replace").splitlines()
        return [line.strip()[:320] for line in lines if text in line]


class ExampleServer(Server):
    """A server with the HTTP interface of systems/examples."""

    def __init__(self, name: str, address: str, command: Sequence[object], logs: Path) -> None:
        super().__init__(name, command, logs)
        self.address = address

    def post(self, path: str, body: str = "") -> Any:
        """Returns the JSON of a successful response. Raises OSError otherwise."""
        connection = HTTPConnection(self.address, 8080, timeout=5)
        try:
            connection.request("POST", path, body.encode())
            response = connection.getresponse()
            if response.status != 200:
                raise OSError(f"{self.name}: {path} returned {response.status}: {response.read()!r}")
            return json.load(response)
        except HTTPException as error:
            raise OSError(f"{self.name}: {path} failed") from error
        finally:
            connection.close()

    def status(self, key: str) -> int:
        """Returns one number of the server's status, or -1 if it does not respond."""
        try:
            return int(self.post("/status")[key])
        except OSError:
            return -1

    def accepts_writes(self) -> bool:
        try:
            self.post("/write/ready", "yes")
        except OSError:
            return False
        return True


def find_leader(servers: Sequence[ExampleServer]) -> ExampleServer:
    leaders: list[ExampleServer] = []

    def elected() -> bool:
        leaders[:] = [server for server in servers if server.status("leads") == 1 and server.accepts_writes()]
        return bool(leaders)

    wait_for("a leader", elected)
    return leaders[0]


class Disk:
    """An ext4 file system with default options, on a loop device."""

    def __init__(self, directory: Path) -> None:
        self.image = directory / "ext4.img"
        self.path = directory / "disk"
        self.path.mkdir()
        subprocess.run(["mkfs.ext4", "-q", "-T", "default", self.image, "512M"], check=True, stdout=subprocess.DEVNULL)
        self.mount()

    def mount(self) -> None:
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True)

    def unmount(self) -> None:
        subprocess.run(["umount", self.path], check=True)

    def sync(self) -> None:
        subprocess.run(["sync", "--file-system", self.path], check=True)

    def lose_power(self, server: Server) -> None:
        """Kills the server, and stops the file system without writing its cache or journal, as xfstests' `godown` does."""
        server.kill()
        if not self.path.is_mount():
            raise RuntimeError(f"{self.path} is not mounted; refusing to shut down the file system that contains it")
        descriptor = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        os.close(descriptor)
        self.unmount()
        self.mount()
        print(f"{server.name} lost power")


def list_files(directory: Path) -> str:
    return ", ".join(f"{file.name} ({file.stat().st_size} bytes)" for file in sorted(directory.iterdir()))


@dataclass
class Run:
    """One run of a scenario or of its control."""

    release: Path
    control: bool
    directory: Path
    servers: list[Server] = field(default_factory=list)


def main(scenarios: Mapping[str, Callable[[Run], None]], release_help: str) -> None:
    parser = argparse.ArgumentParser(epilog="Exit code: 0 the store behaved, 1 the defect appeared, 2 the scenario could not run.")
    parser.add_argument("scenario", choices=list(scenarios))
    parser.add_argument("release", type=Path, help=release_help)
    parser.add_argument("--control", action="store_true", help="change the one thing that the defect depends on")
    parser.add_argument("--logs", type=Path, help="copy the servers' logs into this directory")
    arguments = parser.parse_args()
    if not arguments.release.is_dir():
        parser.error(f"{arguments.release} is not a directory")
    if os.geteuid() != 0:
        parser.error("namespaces and loop devices need root")
    if os.environ.get("REPRODUCTION_IS_ISOLATED") is None:
        os.environ["REPRODUCTION_IS_ISOLATED"] = "1"
        namespaces = ["--net", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, "-u", *sys.argv])

    # The first process of a PID namespace ignores signals for which it has no handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
    run = Run(arguments.release.resolve(), arguments.control, Path(tempfile.mkdtemp(prefix="reproduction-")))
    try:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        scenarios[arguments.scenario](run)
        print("OK")
    except Defect as defect:
        print(f"DEFECT: {defect}")
        sys.exit(1)
    except (OSError, RuntimeError, subprocess.SubprocessError):
        traceback.print_exc()
        sys.exit(2)
    finally:
        clean_up(run, arguments.logs)


def clean_up(run: Run, logs: Path | None) -> None:
    for server in run.servers:
        server.kill()
    if logs:
        logs.mkdir(parents=True, exist_ok=True)
        for log in run.directory.glob("*.log"):
            shutil.copy(log, logs)
    for path in run.directory.iterdir():
        if path.is_mount():
            subprocess.run(["umount", path], check=True)
    shutil.rmtree(run.directory)
