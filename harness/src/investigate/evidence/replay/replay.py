"""Starts the store on loopback addresses, and sends it the requests and faults of replay.json at their times.

Looks for lost appends, stale reads, and two compare-and-sets from one value. For crash points and power losses, see crashes.py,
and for scenarios, scenario.py.
Exit code 1: a violation was seen; 0: none was; 2: the store could not be tested.
"""
import argparse
import base64
import contextlib
import glob
import http.client
import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections import defaultdict, namedtuple
from pathlib import Path

HERE = Path(__file__).resolve().parent
PLAN = json.loads((HERE / "replay.json").read_text(encoding="utf-8"))
STORE, BESIDE = PLAN["description"], HERE / "run" / PLAN["beside"]
SERVER = STORE["server"]
FILTERS = {
    "base64": lambda text: base64.b64encode(text.encode()).decode(),
    "unbase64": lambda text: base64.b64decode(text).decode(),
    "url": lambda text: urllib.parse.quote(text, safe=""),
    "mib": lambda text: str(-(-int(text) >> 20)),
    "json": str,
}
READINGS = {**FILTERS, "json": json.loads, "words": lambda text: text.replace(",", " ").split(), "or-zero": str}
NO_ANSWER = (OSError, ValueError, http.client.HTTPException)
Done = namedtuple("Done", "began ended node f key value answer")


def plain(value):
    return value if value is None or isinstance(value, str) else json.dumps(value)


def listed(value):
    return value if isinstance(value, list) else [value]


def reveal(text, own_variable=None):
    """A text with the values of the secrets that it refers to. Raises KeyError with the variable of one that is missing."""
    if own_variable and text == f"${own_variable}":
        return os.environ[own_variable]
    return re.sub(r"\$(SHAKEDOWN_SECRET_[A-Z0-9_]+)", lambda match: os.environ[match[1]], text)


def fill(template, names):
    """A text of the description, with values in the place of its names."""
    def value(match):
        if not match[1]:
            return match[0][0]
        name, *filters = map(str.strip, match[1].split("|"))
        name, _, port = name.partition(":")
        text = f"{names.get(name + '.addr', names['addr'])}:{port}" if port else plain(names[name])
        for each in filters:
            text = FILTERS[each](text)
        return text
    return reveal(re.sub(r"\{\{|\}\}|\{([^{}]+)\}", value, plain(template)))


def body(part, names):
    if isinstance(part, dict):
        return {fill(name, names): body(field, names) for name, field in part.items()}
    if isinstance(part, list):
        return [body(item, names) for item in part]
    if isinstance(part, str):
        return json.loads(fill(part, names)) if part.endswith("|json}") else fill(part, names)
    return part


def walk(value, path):
    if not path:
        return value
    if isinstance(value, list):
        if path[0] == "*":
            return [walk(item, path[1:]) for item in value]
        field, is_search, _ = path[0].partition("=")
        value = {f"{field}={plain(item.get(field))}" if is_search else str(at): item for at, item in enumerate(value)}
    return walk(value.get(path[0]), path[1:]) if isinstance(value, dict) else None


def at(place, answer):
    """What stands at a place of an answer."""
    place, *readings = map(str.strip, place.split("|"))
    if place.startswith("field."):
        line = re.search(rf"^\s*{re.escape(place[6:])}\s*[:=](.*)", answer.get("text") or "", re.M)
        line = line or re.search(rf"^\s*{re.escape(place[6:])}[ \t](.*)", answer.get("text") or "", re.M)
        value = line and line[1].strip()
    elif place.startswith("metric."):
        name, _, labels = place[7:].rstrip("}").partition("{")
        samples = re.findall(rf"^{re.escape(name)}(\{{.*\}})?[ \t]+(\S+)", answer.get("text") or "", re.M)
        numbers = [float(number) for own, number in samples if all(label.strip() in own for label in labels.split(","))]
        value = f"{sum(numbers):.15g}" if numbers else None
    else:
        value = walk(answer, place.split("."))
    for read in map(READINGS.get, readings if value is not None else []):
        value = [read(plain(item)) for item in value] if isinstance(value, list) else read(plain(value))
    return value


def is_done(ask, answer, names):
    def matches(wanted, found):
        if wanted is None or found is None:
            return wanted is found
        places = {place: at(place, answer) for place in re.findall(r"\{((?:json|field)[^}|]*)", plain(wanted))}
        return re.fullmatch(".*".join(map(re.escape, fill(wanted, {**names, **places}).split("*"))), found, re.S)
    if "ok" not in ask:
        return "error" not in answer and answer.get("status", 200) // 100 == 2
    return any(all(any(matches(one, plain(at(place, answer))) for one in listed(wanted)) for place, wanted in ok.items()) for ok in listed(ask["ok"]))


def redis_reply(stream):
    line = stream.readline().decode().rstrip()
    if line[:1] == "+":
        return line[1:]
    if line[:1] not in (":", "$", "*"):
        raise ValueError(line)
    number = int(line[1:])
    if line[0] == ":":
        return number
    if number < 0:
        return None
    return stream.read(number + 2)[:-2].decode() if line[0] == "$" else [redis_reply(stream) for _ in range(number)]


def send(ask, names):
    """What a request of the description gave back. Raises one of NO_ANSWER unless it was done."""
    names = {**names, **{name: fill(text, names) for name, text in ask.get("let", {}).items()}}
    address = (names["addr"], ask.get("port", STORE["port"]))
    with socket.create_connection(address, PLAN["deadline"]) as line:
        answer = {}
        if "redis" in ask:
            words = [fill(word, names).encode() for word in ask["redis"]]
            line.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
            reply = redis_reply(line.makefile("rb"))
            answer = {"json": reply, "text": plain(reply)}
        elif "tcp" in ask:
            line.sendall(fill(ask["tcp"], names).encode())
            answer = {"text": line.makefile().read()}
        for method in ask.keys() & {"get", "post", "put", "delete"}:
            web, content = http.client.HTTPConnection(*address), body(ask.get("body"), names)
            web.sock = line
            headers = {"content-type": "text/plain" if isinstance(content, str) else "application/json", **body(ask.get("headers", {}), names)}
            web.request(method.upper(), fill(ask[method], names), plain(content), headers)
            response = web.getresponse()
            answer = {"status": response.status, "text": response.read().decode()}
    with contextlib.suppress(ValueError):
        answer.setdefault("json", json.loads(answer.get("text") or ""))
    if not is_done(ask, answer, names):
        raise ValueError(answer.get("text"))
    return at(ask["value"], answer) if "value" in ask else None


class Cluster:
    def __init__(self, folder, net=None):
        self.running, self.names, self.done, self.began = defaultdict(list), {}, [], 0.0
        net, count = net or f"127.{random.randrange(128, 255)}.{random.randrange(255)}", len(PLAN["nodes"])
        peers = [{"peer": node, "peer.number": n, "peer.addr": f"{net}.{n}"} for n, node in enumerate(PLAN["nodes"], 1)]
        for number, node in enumerate(PLAN["nodes"], 1):
            names = self.names[node] = {
                "node": node, "number": number, "addr": f"{net}.{number}", "first.addr": f"{net}.1", "port": STORE["port"],
                "dir": f"{folder}/{node}", "data": f"{folder}/{node}/data", "run": "replay", "state": "new", "here": str(BESIDE),
                "count": count, "others": count - 1, "majority": count // 2 + 1, "deadline_ms": int(PLAN["deadline"] * 1000),
                **{f"set.{name}": value.replace("{here}", str(BESIDE)) for name, value in PLAN["settings"].items()},
            }
            for name, text in SERVER.get("lists", {}).items():
                chosen = [peer for peer in peers if text.get("of") != "others" or peer["peer"] != node]
                names[name] = text.get("join", ",").join(fill(text["each"], {**names, **peer}) for peer in chosen)
            for name, text in SERVER.get("first-or-others", {}).items():
                names[name] = fill(text["first" if number == 1 else "others"], names)

    def spawn(self, node, command, group=None, **streams):
        names = self.names[node]
        words = [fill(word, names) for word in command]
        words = [str(BESIDE / word) if os.path.isfile(BESIDE / word) else word for word in words]
        env = {**os.environ, **{name: fill(text, names) for name, text in SERVER.get("environment", {}).items()}}
        env["PATH"] = ":".join([env["PATH"], *(path for paths in SERVER.get("paths", []) for path in glob.glob(str(BESIDE / paths.replace("{here}", ".")))), "/usr/sbin"])
        with open(f"{names['dir']}/log", "ab") as log:
            process = subprocess.Popen(words, cwd=names["dir"], env=env, start_new_session=True, **{"stdout": log, "stderr": log, **streams})
        self.running[group or node].append(process)
        return process

    def start(self, node):
        for command in [SERVER["start"], *SERVER.get("helpers", {}).values()]:
            self.spawn(node, command)

    def signal(self, group, number):
        for process in self.running[group]:
            if process.returncode is None:
                os.killpg(process.pid, number)
                if number == signal.SIGKILL:
                    process.wait()

    def request(self, step, node):
        return send(step, self.names[node])

    def deploy(self):
        for node, names in self.names.items():
            os.makedirs(names["data"], 0o700)
            for name, text in SERVER.get("files", {}).items():
                Path(names["dir"], name).parent.mkdir(parents=True, exist_ok=True)
                Path(names["dir"], name).write_text(fill(text, names))
            for command in SERVER.get("prepare", []):
                self.spawn(node, command).wait(120)
            self.start(node)
        asks = [(ask, PLAN["nodes"][0]) for ask in listed(SERVER.get("bootstrap", []))]
        asks += [(ask, node) for node in self.names for ask in listed(SERVER.get("ready", {}))]
        end = time.monotonic() + 120
        while asks:
            ask, node = asks[0]
            try:
                self.request(ask, node)
                asks.pop(0)
            except NO_ANSWER as error:
                if time.monotonic() > end or all(process.poll() for process in self.running[node][len(SERVER.get("prepare", [])):]):
                    raise OSError(f"{node} is not ready: {error}\n{Path(self.names[node]['dir'], 'log').read_text()[-2000:]}")
                time.sleep(0.2)

    def client(self, node):
        """A function that performs a request as `send` does."""
        names = self.names[node]

        def by_request(asked):
            ends = dict(zip(("from", "to"), listed(asked["value"])))
            return send(STORE["local-reads" if asked.get("own") else "operations"][asked["f"]], {**names, **asked, **ends})

        def by_program(asked):
            addresses = {name: f"{other['addr']}:{STORE['port']}" for name, other in self.names.items()}
            request = dict(asked, id=1, client=1, node=node, address=addresses[node], addresses=addresses, deadline_ms=names["deadline_ms"])
            print(json.dumps(request), file=program.stdin, flush=True)
            answer = json.loads(program.stdout.readline())
            if answer["type"] != "ok":
                raise ValueError(answer)
            return answer.get("value")

        if "client" not in STORE:
            return by_request
        program = self.spawn(node, STORE["client"]["program"], "clients", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        with contextlib.suppress(*NO_ANSWER):  # It connects, and makes its tables.
            by_program({"f": "read", "key": 0, "value": None})
        return by_program

    def now(self):
        return time.monotonic() - self.began

    def work(self, node, perform, requests):
        for due, asked in requests:
            time.sleep(max(0, due - self.now()))
            with contextlib.suppress(*NO_ANSWER):
                began, answer = self.now(), perform(asked)
                self.done.append(Done(began, self.now(), node, asked["f"], asked["key"], asked["value"], answer))

    def play(self):
        clients = defaultdict(list)
        for due, client, node, asked in PLAN["requests"]:
            clients[client, node].append((due, asked))
        threads = [threading.Thread(target=self.work, args=(node, self.client(node), own), daemon=True) for (_, node), own in clients.items()]
        self.began = time.monotonic()
        for thread in threads:
            thread.start()
        for due, kind, step, nodes in PLAN["faults"]:
            time.sleep(max(0, due - self.now()))
            for node in nodes:
                if kind == "pause":
                    self.signal(node, signal.SIGCONT if step == "heal" else signal.SIGSTOP)
                elif step == "heal":
                    self.start(node)
                else:
                    self.signal(node, signal.SIGKILL)
        for thread in threads:
            thread.join(PLAN["requests"][-1][0] + 120)


def violations(done):
    """Of the acknowledged operations on one key. No value is written twice."""
    def told(one):
        what = f"read {one.answer}" if one.f == "read" else f"{one.f} {one.value or ''}".strip()
        return f"{what} at {one.node} ({one.began:.4f} to {one.ended:.4f} s)"
    writes = {plain(listed(one.value)[-1]): one for one in done if one.f in ("write", "cas")}
    lists, replaced = [one for one in done if one.f == "list"], {}
    for one in done:
        if one.f == "append":
            for later in lists:
                if later.began > one.ended and plain(one.value) not in map(plain, later.answer or []):
                    yield f"{told(one)} was acknowledged, and {told(later)} lacks it"
                    break
        elif one.f == "cas" and replaced.setdefault(one.value[0], one) is not one:
            yield f"both {told(replaced[one.value[0]])} and {told(one)} succeeded"
        elif one.f == "read" and (one.answer is None or plain(one.answer) in writes):
            since = 0 if one.answer is None else writes[plain(one.answer)].ended
            for newer in writes.values():
                if since < newer.began and newer.ended < one.began:
                    yield f"{told(one)} is stale: {told(newer)} had replaced that"
                    break


def attempt():
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(folder)
        try:
            cluster.deploy()
            cluster.play()
        finally:
            for group in list(cluster.running):
                cluster.signal(group, signal.SIGKILL)
    if not cluster.done:
        raise OSError("no request succeeded")
    keys = defaultdict(list)
    for one in cluster.done:
        keys[one.key].append(one)
    return len(cluster.done), [f"key {key}: {text}" for key, done in keys.items() for text in violations(done)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tries", type=int, default=5)
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="change a setting of the store")
    arguments = parser.parse_args()
    tries, seen = arguments.tries, 0
    for name, _, value in (setting.partition("=") for setting in arguments.set):
        if name not in PLAN["settings"]:
            parser.error(f"unknown setting `{name}`; known: {', '.join(PLAN['settings'])}")
        is_path = name in PLAN["local_settings"] or PLAN["settings"][name].startswith("{here}")
        PLAN["settings"][name] = os.path.abspath(value) if is_path else value
    try:
        for name, value in PLAN["settings"].items():
            PLAN["settings"][name] = reveal(value, STORE.get("settings", {}).get(name, {}).get("variable"))
        reveal(json.dumps([part for field, part in STORE.items() if field not in ("settings", "defaults", "about")]))
    except KeyError as missing:
        parser.error(f"a secret is not included; supply it in the environment variable {missing.args[0]}")
    for name in PLAN["private_files"]:
        if not (HERE / name).exists():
            parser.error(f"a private file is not included; supply it as {name}")
    for name in PLAN["local_settings"]:
        if not os.path.exists(PLAN["settings"][name]):
            parser.error(f"{PLAN['settings'][name]} does not exist here; pass --set {name}=PATH")
    if SERVER.get("user") == "unprivileged" and os.geteuid() == 0:
        parser.error("this store does not run as root")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(2))
    for number in range(1, tries + 1):
        try:
            done, found = attempt()
        except Exception as error:
            parser.exit(2, f"the store could not be tested: {error}\n")
        seen += bool(found)
        print(f"try {number}: {done} requests succeeded; violations: {len(found)}", *found[:3], sep="\n  ", flush=True)
    print(f"a violation in {seen} of {tries} tries")
    return int(seen > 0)


if __name__ == "__main__":
    sys.modules["replay"] = sys.modules[__name__]
    if "scenario" in PLAN:
        from scenario import attempt
    elif "schedule" in PLAN:
        from crashes import attempt
    sys.exit(main())
