"""A library with one file for each list. Each mode adds a call that few stores use, and works on ext4.

Usage: uncommon.py DATA_DIR MODE SYNCS. The planted bugs are the mode `fallback-and-crash`, and `never` for SYNCS.
"""

import contextlib
import ctypes
import fcntl
import json
import os
import struct
import subprocess
import sys
from pathlib import Path

FS_IOC_GETVERSION, FS_IOC_SETFLAGS = 0x80087601, 0x40086602
FS_SYNC_FL, FS_EXTENT_FL = 0x8, 0x80000
PUNCH_HOLE, COLLAPSE_RANGE = 0x3, 0x8
BLOCK = 4096

data, mode, syncs = sys.argv[1:]
os.chdir(data)
libc = ctypes.CDLL(None, use_errno=True)
is_first_start = not os.path.lexists("lists")


def fallocate(file: int, flags: int) -> None:
    if libc.fallocate(file, flags, ctypes.c_long(0), ctypes.c_long(BLOCK)):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def sync(file: int) -> None:
    if syncs != "never":
        os.fsync(file)


def query_version() -> None:
    fcntl.ioctl(directory, FS_IOC_GETVERSION, bytes(8))


def collapse() -> None:
    with open("scratch", "wb", buffering=0) as scratch:
        scratch.write(bytes(2 * BLOCK))
        fallocate(scratch.fileno(), COLLAPSE_RANGE)


def load(key: str) -> list[int]:
    if key not in os.listdir(directory if mode == "rewind" else "lists"):
        return []
    content = Path("lists", key).read_bytes()
    if mode == "xattr" and content:
        assert os.getxattr(Path("lists", key), "user.bytes") == str(len(content)).encode()
    values: list[int] = json.loads(content[BLOCK:] or "[]")
    return values


def store(key: str, values: list[int]) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink("new", dir_fd=directory)
    path, flags = (".", os.O_TMPFILE) if mode == "tmpfile" else ("new", os.O_CREAT)
    file = os.open(path, flags | os.O_WRONLY, dir_fd=directory)
    written = os.write(file, b"h" * BLOCK + json.dumps(values).encode())
    if mode == "xattr":
        os.setxattr(file, "user.bytes", str(written).encode())
    elif mode == "punch":
        fallocate(file, PUNCH_HOLE)
    if mode == "sync-flag":
        with contextlib.suppress(OSError):
            fcntl.ioctl(file, FS_IOC_SETFLAGS, struct.pack("l", FS_SYNC_FL | FS_EXTENT_FL))
        os.write(file, b"\n")
    else:
        sync(file)
    if mode == "tmpfile":
        os.link(f"/proc/self/fd/{file}", "new", dst_dir_fd=directory)
    os.close(file)
    os.rename("new", key, src_dir_fd=directory, dst_dir_fd=directory)
    sync(directory)


if is_first_start and mode == "linked":
    os.mkdir("../other-disk")
    os.symlink("../other-disk", "lists")
os.makedirs("lists", exist_ok=True)
root, directory = os.open(".", os.O_RDONLY), os.open("lists", os.O_RDONLY)
sync(root)
if is_first_start and mode == "copy":
    os.mkdir("template")
    os.symlink("missing", "template/current")
    subprocess.run(["cp", "-a", "template", "instance"], check=True)
elif mode == "version-at-start" or (mode == "version-at-restart" and not is_first_start):
    query_version()
elif mode == "collapse-at-restart" and not is_first_start:
    collapse()
elif mode in ("fallback", "fallback-and-crash"):
    for call in (query_version, collapse):
        try:
            call()
        except OSError as error:
            print(f"falling back: {error}", file=sys.stderr, flush=True)
    if mode == "fallback-and-crash" and not is_first_start:
        sys.exit(1)

for line in sys.stdin:
    request = json.loads(line)
    key = str(request.get("key"))
    values = load(key)
    if request["f"] == "append":
        store(key, [*values, request["value"]])
        if mode == "linked":
            Path("counter").write_bytes(b"\0")
    print(json.dumps({"id": request["id"], "type": "ok", "value": values}), flush=True)
