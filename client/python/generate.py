#!/usr/bin/env python3
"""Makes keel/_proto.py and keel/_proto.pyi from the .proto files in api/. It needs protoc.

The output has only the messages that the library uses. They live in a descriptor pool of their
own, so they cannot clash with those of another etcd client in the same process.
"""

import argparse
import pathlib
import subprocess
import sys
import tempfile

from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# Keel's PutRequest extends etcd's, so the library also sends it to etcdserverpb.KV/Put.
USED = {
    "keel.api": """TxnRequest TxnResponse OpenRequest OpenResponse CreateTableRequest
        DropTableRequest ListTablesRequest TablesResponse AwaitTaskRequest AwaitTaskResponse
        ErrorDetails""",
    "etcdserverpb": """WatchRequest WatchResponse LeaseGrantRequest LeaseGrantResponse
        LeaseRevokeRequest LeaseRevokeResponse LeaseKeepAliveRequest LeaseKeepAliveResponse
        AuthenticateRequest AuthenticateResponse MemberListRequest MemberListResponse
        StatusRequest StatusResponse""",
}
TYPES = {Field.TYPE_BOOL: "bool", Field.TYPE_BYTES: "bytes", Field.TYPE_STRING: "str"}
NOTICE = "# generate.py has made this file from the .proto files in api/. Do not edit it.\n"

MODULE = """
import enum

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.message import Message

_pool = descriptor_pool.DescriptorPool()
_pool.AddSerializedFile(
{descriptor})


def _load(name):
    descriptor = _pool.FindMessageTypeByName("keel.client." + name)
    if hasattr(message_factory, "GetMessageClass"):
        return message_factory.GetMessageClass(descriptor)
    return message_factory.MessageFactory(_pool).GetPrototype(descriptor)


"""

STUB = """
import enum
from typing import Any, Sequence, TypeVar

_M = TypeVar("_M")

class Message:
    def __init__(self, **fields: Any) -> None: ...
    @classmethod
    def FromString(cls: type[_M], data: bytes) -> _M: ...
    def SerializeToString(self) -> bytes: ...
    def SerializePartialToString(self) -> bytes: ...
    def HasField(self, name: str) -> bool: ...
"""


def read_messages():
    """Returns all messages of the API by their full names."""
    paths = [*ROOT.glob("api/etcdserverpb/*.proto"), *ROOT.glob("api/keel/*.proto")]
    with tempfile.TemporaryDirectory() as folder:
        output = pathlib.Path(folder, "api.pb")
        command = ["protoc", f"-I{ROOT}", "--include_imports", f"-o{output}", *map(str, paths)]
        subprocess.run(command, check=True)
        files = FileDescriptorSet.FromString(output.read_bytes()).file
    outer = {f".{file.package}.{each.name}": each for file in files for each in file.message_type}
    inner = {f"{name}.{each.name}": each for name in outer for each in outer[name].nested_type}
    return outer | inner


def select(messages):
    """Returns one file with the used messages and all that they contain. Enums become integers."""
    wanted = [f".{package}.{name}" for package, names in USED.items() for name in names.split()]
    for name in wanted:
        for field in messages[name].field:
            if field.type == Field.TYPE_MESSAGE and field.type_name not in wanted:
                wanted.append(field.type_name)
    file = FileDescriptorProto(name="keel_client.proto", package="keel.client", syntax="proto3")
    for name in sorted(wanted):
        message = file.message_type.add()
        message.CopyFrom(messages[name])
        message.ClearField("enum_type")
        message.ClearField("nested_type")
        for field in message.field:
            field.ClearField("json_name")
            if field.type == Field.TYPE_ENUM:
                field.type = Field.TYPE_INT32
                field.ClearField("type_name")
            elif field.type == Field.TYPE_MESSAGE:
                field.type_name = field.type_name.rpartition(".")[2]
    return file


def render_module(file):
    data = file.SerializeToString()
    lines = "".join(f"    {data[at : at + 48]!r}\n" for at in range(0, len(data), 48))
    classes = "".join(f'{each.name} = _load("{each.name}")\n' for each in file.message_type)
    return NOTICE + MODULE.format(descriptor=lines) + classes


def render_stub(file):
    text = NOTICE + STUB
    for message in file.message_type:
        text += f"\nclass {message.name}(Message):{'' if message.field else ' ...'}\n"
        for field in message.field:
            hint = field.type_name or TYPES.get(field.type, "int")
            if field.label == Field.LABEL_REPEATED:
                hint = f"Sequence[{hint}]"
            text += f"    {field.name}: {hint}\n"
    return text


def render_enums(message):
    return "".join(
        f"\nclass {each.name}(enum.IntEnum):\n"
        + "".join(f"    {value.name} = {value.number}\n" for value in each.value)
        for each in message.enum_type
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only fail if a file is stale")
    only_checks = parser.parse_args().check
    messages = read_messages()
    file, enums = select(messages), render_enums(messages[".keel.api.ErrorDetails"])
    for name, text in ("_proto.py", render_module(file)), ("_proto.pyi", render_stub(file)):
        path, text = HERE / "keel" / name, text + enums
        if not only_checks:
            path.write_text(text)
        elif path.read_text() != text:
            sys.exit(f"{path} is stale: run {HERE / 'generate.py'}")


if __name__ == "__main__":
    main()
