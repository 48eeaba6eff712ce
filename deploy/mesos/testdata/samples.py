"""Writes samples.json: messages as Google's protobuf encodes them from Mesos's own .proto files.

usage: samples.py MESOS_CHECKOUT    (needs protoc and the Python package protobuf)

Each field whose name occurs in src/protocol is set, to a value of its own.
"""

import base64
import itertools
import json
import re
import subprocess
import sys
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

HERE = Path(__file__).parent
SOURCE = "".join(path.read_text() for path in (HERE.parent / "src/protocol").glob("*.rs"))
FIELDS = {"type", *re.findall(r"\d+ (\w+): ", SOURCE)}
ENUM_VALUES = set(re.findall(r'\d+ \w+ = "(\w+)"', SOURCE))
ROOTS = ["scheduler.Call", "scheduler.Event", "master.Call", "master.Response"]
# Large parts that Thalweg does not read, although it knows a field of that name elsewhere.
SKIPPED = {"Framework.offers", "Framework.inverse_offers", "Task.container", "Task.health_check"}
SKIPPED |= {"Volume.image", "Volume.source", "HealthCheck.command"}
NUMBERS = itertools.count(1)


def scalar(field):
    if field.enum_type:
        known = [value.number for value in field.enum_type.values if value.name in ENUM_VALUES]
        return (known or [field.enum_type.values[0].number])[0]
    number = next(NUMBERS)
    return {
        field.TYPE_STRING: f"s{number}",
        field.TYPE_BYTES: bytes([255, number % 256]),
        field.TYPE_BOOL: True,
        field.TYPE_DOUBLE: number + 0.5,
    }.get(field.type, number)


def fill(message):
    message.SetInParent()
    for field in message.DESCRIPTOR.fields:
        if field.name not in FIELDS or f"{message.DESCRIPTOR.name}.{field.name}" in SKIPPED:
            continue
        slot = getattr(message, field.name)
        if field.message_type:
            fill(slot.add() if hasattr(slot, "add") else slot)
        elif hasattr(slot, "append"):
            slot.append(scalar(field))
        else:
            setattr(message, field.name, scalar(field))


def main():
    protoc = ["protoc", f"-I{sys.argv[1]}/include", "--include_imports", "-o/dev/stdout"]
    files = subprocess.check_output([*protoc, "mesos/v1/master/master.proto"])
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(files).file:
        pool.Add(file)
    lines = []
    for root in ROOTS:
        message = message_factory.GetMessageClass(pool.FindMessageTypeByName(f"mesos.v1.{root}"))()
        fill(message)
        sample = {
            "json": json_format.MessageToDict(message, preserving_proto_field_name=True),
            "protobuf": base64.b64encode(message.SerializePartialToString()).decode(),
        }
        lines.append(f'"{root}":{json.dumps(sample, separators=(",", ":"))}')
    (HERE / "samples.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    main()
