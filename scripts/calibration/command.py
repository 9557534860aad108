"""Runs shakedown for a case, on this machine or with ssh hosts."""

import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from calibration.table import Row

ROOT = Path(__file__).resolve().parents[2]
# The hosts of the lab share /dev with its controller. The mount is private, so it vanishes with the case.
SHARED_WITH_HOSTS = Path("/dev/shm")
WITH_SHARED_DIRECTORY = 'mount -t tmpfs tmpfs /dev/shm; "$@"; cp /dev/shm/truth.jsonl .'
WITH_INVENTORY = 'cp "$LAB/hosts.yaml" .; exec "$@"'
DIES_WITH_PARENT = ["setpriv", "--pdeathsig=KILL"]


@dataclass(frozen=True)
class Case:
    name: str
    run: Callable[[Path, Path], list[Row]]
    """Takes the program and an empty directory."""
    is_quick: bool = False


def shakedown(program: Path, directory: Path, arguments: list[str], hosts: int = 0) -> Any:
    """Runs a command in a directory, and returns its JSON. With `hosts`, it finds their inventory in hosts.yaml."""
    command = [str(program), *arguments, "--json"]
    if hosts:
        lab = ["env", f"LAB_DISK={directory.resolve() / 'disks'}", str(ROOT / "testbed/agent/tests/lab.sh"), str(hosts), "sh", "-c", WITH_INVENTORY, "sh"]
        command = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", WITH_SHARED_DIRECTORY, "sh", *lab, *command]
    log = directory / "stderr.log"
    with log.open("a") as errors:
        done = subprocess.run([*DIES_WITH_PARENT, *command], cwd=directory, stdout=subprocess.PIPE, stderr=errors, text=True, check=False)
    (directory / "output.json").write_text(done.stdout)
    if not done.stdout.strip():
        raise RuntimeError(f"shakedown {arguments[0]} failed: {log.read_text()[-600:]}")
    return json.loads(done.stdout)
