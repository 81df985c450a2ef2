"""Calls any gRPC method of a member, and finds the methods by reflection."""

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, empty_pb2

from tests.support.calls import rpc
from tests.support.cluster import field

MIB = 1 << 20
TIMEOUT_S = 60
KV, AUTH, WATCH = "/etcdserverpb.KV/", "/etcdserverpb.Auth/", "/etcdserverpb.Watch/Watch"


def call(member, path, request, metadata=(), timeout_s=TIMEOUT_S):
    """Returns the encoded reply. The request is a message or its bytes."""
    request = request if isinstance(request, bytes) else request.SerializeToString()
    with grpc.insecure_channel(member.endpoint, [("grpc.max_receive_message_length", -1)]) as channel:
        if path.endswith("/Snapshot"):
            return next(channel.unary_stream(path)(request, metadata=metadata, timeout=timeout_s))
        return channel.unary_unary(path)(request, metadata=metadata, timeout=timeout_s)


def log_in(member, user):
    reply = call(member, AUTH + "Authenticate", rpc.AuthenticateRequest(name=user, password=user))
    return [("token", rpc.AuthenticateResponse.FromString(reply).token)]


def parts(encoded, number):
    """Returns the values of one field of an encoded message whose type is not known yet."""
    return [part.data for part in empty_pb2.Empty.FromString(encoded).UnknownFields() if part.field_number == number]


def read_methods(channel):
    """Returns the descriptors of all methods by their paths."""
    reflect = channel.stream_stream("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
    (listing,) = reflect(iter([field(7, b"*")]), TIMEOUT_S)
    names = [parts(service, 1)[0] for service in parts(parts(listing, 6)[0], 1)]
    files = {}
    for reply in reflect(iter([field(4, name) for name in names]), TIMEOUT_S):
        for file in map(descriptor_pb2.FileDescriptorProto.FromString, parts(parts(reply, 4)[0], 1)):
            files[file.name] = file
    pool = descriptor_pool.DescriptorPool()

    def add(name):
        if (file := files.pop(name, None)) is not None:
            for needed in file.dependency:
                add(needed)
            pool.Add(file)

    while files:
        add(next(iter(files)))
    return {f"/{name.decode()}/{method.name}": method
            for name in names for method in pool.FindServiceByName(name.decode()).methods}
