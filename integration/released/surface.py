#!/usr/bin/env python3
"""Records the interfaces that scripts rely on: commands, flags, REST routes and fields, functions, options.

Run it in the project's root.

  surface.py make BINARY FILE.json    records what BINARY offers
  surface.py check BINARY FILE.json   fails if BINARY lacks anything in FILE; additions are fine
"""

import json
import re
import subprocess
import sys
import time
import urllib.request
from pathlib import Path


def commands(binary, path=()):
    text = subprocess.run([binary, *path, "--help"], capture_output=True, text=True, check=False).stdout
    found = {
        " ".join(path): sorted(
            set(re.findall(r"^\s+(?:-\w, )?(--[\w-]+)", text, re.MULTILINE))
            | set(re.findall(r"^\s+(-\w)\b", text, re.MULTILINE))
        )
    }
    listed = re.search(r"^Commands:\n((?:  .*\n)+)", text, re.MULTILINE)
    for name in re.findall(r"^  (\w[\w-]*)", listed.group(1), re.MULTILINE) if listed else []:
        if name != "help":
            found |= commands(binary, (*path, name))
    return found


def fields(schema, whole, seen=()):
    """Names of all fields under a schema."""
    if "$ref" in schema:
        if schema["$ref"] in seen:
            return []
        seen = (*seen, schema["$ref"])
        target = whole
        for part in schema["$ref"].removeprefix("#/").split("/"):
            target = target[part]
        return fields(target, whole, seen)
    found = []
    for name, below in schema.get("properties", {}).items():
        found += [name] + [f"{name}.{field}" for field in fields(below, whole, seen)]
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            found += fields(schema[key], whole, seen)
    for key in ("anyOf", "oneOf", "allOf"):
        for below in schema.get(key, []):
            found += fields(below, whole, seen)
    return found


def routes(binary):
    process = subprocess.Popen(
        [binary, "jobmanager", "-D", "rest.port=20912"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    try:
        for _ in range(100):
            try:
                api = json.load(urllib.request.urlopen("http://127.0.0.1:20912/v1/openapi.json", timeout=2))
                break
            except OSError:
                time.sleep(0.1)
        found = {}
        for path, verbs in api["paths"].items():
            for verb, operation in verbs.items():
                if not isinstance(operation, dict) or "responses" not in operation:
                    continue
                names = [f"asks {p['name']}" for p in operation.get("parameters", []) if "name" in p]
                for status, answer in operation["responses"].items():
                    for content in answer.get("content", {}).values():
                        names += [f"{status} {field}" for field in fields(content.get("schema", {}), api)]
                found[f"{verb.upper()} {path}"] = sorted(set(names))
        return found
    finally:
        process.terminate()
        process.wait(30)


def functions(binary):
    text = subprocess.run(
        [binary, "sql", "-e", "SHOW FUNCTIONS", "--output", "csv"],
        capture_output=True,
        text=True,
        check=False,
    ).stdout
    return {line: [] for line in text.splitlines()[1:]}


def options():
    return {
        name: []
        for name in re.findall(r"^\| `([a-z][\w.-]+)` \|", open("docs/configuration.md").read(), re.MULTILINE)
    }


def surface(binary):
    return {
        "commands": commands(binary),
        "routes": routes(binary),
        "functions": functions(binary),
        "options": options(),
    }


verb, binary, path = sys.argv[1:]
now = surface(binary)
if verb == "make":
    Path(path).write_text(json.dumps(now, indent=1, sort_keys=True))
    print({kind: len(part) for kind, part in now.items()})
else:
    missing = [
        f"{kind}: {name} {part}".strip()
        for kind, parts in json.loads(Path(path).read_text()).items()
        for name, needs in parts.items()
        for part in ([""] if name not in now[kind] else sorted(set(needs) - set(now[kind][name])))
        if name not in now[kind] or part
    ]
    print(f"{len(missing)} released interfaces are missing", *missing[:40], sep="\n  ")
    sys.exit(bool(missing))
