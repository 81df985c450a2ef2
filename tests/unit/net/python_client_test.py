"""Runs gRPC's own Python client (Debian's python3-grpcio) against the test server, with every kind
of call. Messages are raw bytes, so no generated code is needed."""

import subprocess
import threading

import grpc
import pytest

from tests.support.settings import program_path


@pytest.fixture
def channel():
    with subprocess.Popen([program_path("net_test_server")], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        try:
            port = int(server.stdout.readline())
            with grpc.insecure_channel(f"127.0.0.1:{port}", options=[("grpc.max_receive_message_length", -1)]) as opened:
                yield opened
                server.stdin.close()
            assert server.wait(30) == 0, "the server must drain and exit"
        finally:
            server.kill()


def error_of(call):
    with pytest.raises(grpc.RpcError) as error:
        call()
    return error.value.code(), error.value.details()


def test_unary_calls(channel):
    echo = channel.unary_unary("/keel.test.Echo/Unary")
    for size in (0, 1, 5, 16_384, 65_536, 1_000_000, 2_000_000):
        body = bytes(i * 7 % 256 for i in range(256)) * (size // 256 + 1)
        assert echo(body[:size]) == body[:size], f"echo of {size} bytes"
    futures = [echo.future(b"%d" % i) for i in range(2000)]
    for i, future in enumerate(futures):
        assert future.result() == b"%d" % i, "2,000 calls at once"


def test_errors(channel):
    fail = channel.unary_unary("/keel.test.Echo/Fail")
    codes = {code.value[0]: code for code in grpc.StatusCode}
    for number in range(1, 17):
        for text in ("", "plain", "100% \n\t\r", "é日本\U0001f600", " spaces ", "%41", "x" * 3000):
            got = error_of(lambda: fail(bytes([number]) + text.encode()))
            assert got == (codes[number], text), f"code {number}, message {text!r}: {got}"
    nope = channel.unary_unary("/keel.test.Echo/Nope")
    assert error_of(lambda: nope(b""))[0] == grpc.StatusCode.UNIMPLEMENTED, "an unknown method"
    nowhere = channel.unary_unary("/nowhere.Service/Nope")
    assert error_of(lambda: nowhere(b""))[0] == grpc.StatusCode.UNIMPLEMENTED, "an unknown service"
    echo = channel.unary_unary("/keel.test.Echo/Unary")
    code, text = error_of(lambda: echo(b"x" * 3_000_000))
    assert code == grpc.StatusCode.RESOURCE_EXHAUSTED, "a message that is too large"
    assert "larger than max (3000000 vs. 2097152)" in text, text


def test_metadata(channel):
    fields = channel.unary_unary("/keel.test.Echo/Fields")
    sent = [("x-echo", "there and back"), ("x-echo-bin", b"\x00\xff\x80")]
    response, call = fields.with_call(b"q", metadata=sent)
    assert response == b"q", "the response"
    got = {field.key: field.value for field in call.trailing_metadata()}
    assert got.get("x-echo") == "there and back", got
    assert got.get("x-echo-bin") == b"\x00\xff\x80", got


def test_streams(channel):
    count = channel.unary_stream("/keel.test.Echo/Count")
    messages = list(count(b"5000 2000"))
    assert len(messages) == 5000, "5,000 messages"
    assert all(int.from_bytes(m[:8], "little") == i for i, m in enumerate(messages)), "their order"
    upload = channel.stream_unary("/keel.test.Echo/Upload")
    assert upload(iter([b"u" * 100_000] * 100)) == b"100 10000000", "an upload of 10 MB"
    chat = channel.stream_stream("/keel.test.Echo/Chat")
    assert list(chat(iter([]))) == [], "a stream without messages"
    sent = [bytes([i % 256]) * (i * 100) for i in range(200)]
    assert list(chat(iter(sent))) == sent, "a stream of many messages"
    more = threading.Event()

    def slow():
        yield b"one"
        more.wait()
        yield b"two"

    call = chat(slow())
    assert next(call) == b"one", "a response before the request is complete"
    more.set()
    assert next(call) == b"two", "and another"
    assert list(call) == [], "the end of the stream"


def test_deadlines_and_cancels(channel):
    never = channel.unary_unary("/keel.test.Echo/Never")
    code, _ = error_of(lambda: never(b"", timeout=0.05))
    assert code == grpc.StatusCode.DEADLINE_EXCEEDED, f"a deadline ended with {code}"
    future = never.future(b"")
    future.cancel()
    assert future.code() == grpc.StatusCode.CANCELLED, "a cancelled call"
    count = channel.unary_stream("/keel.test.Echo/Count")
    call = count(b"1000000 10000")
    assert len(next(call)) == 10_000, "the first message of many"
    call.cancel()
    assert call.code() == grpc.StatusCode.CANCELLED, "a cancelled stream"
    code, _ = error_of(lambda: list(count(b"1000000 10000", timeout=0.05)))
    assert code == grpc.StatusCode.DEADLINE_EXCEEDED, f"a deadline of a stream ended with {code}"
    echo = channel.unary_unary("/keel.test.Echo/Unary")
    assert echo(b"still there") == b"still there", "a call after all these errors"


def test_compression(channel):
    echo = channel.unary_unary("/keel.test.Echo/Unary")
    body = b"compress me " * 50_000
    assert echo(body, compression=grpc.Compression.Gzip) == body, "gzip"
    refused = error_of(lambda: echo(body, compression=grpc.Compression.Deflate))
    assert refused[0] == grpc.StatusCode.UNIMPLEMENTED, f"deflate: {refused}"
    chat = channel.stream_stream("/keel.test.Echo/Chat")
    sent = [b"z" * size for size in (0, 10, 100_000)]
    assert list(chat(iter(sent), compression=grpc.Compression.Gzip)) == sent, "gzip in a stream"


def test_health(channel):
    # These messages are encoded by hand: HealthCheckRequest{service} and
    # HealthCheckResponse{status}.
    ask = channel.unary_unary("/grpc.health.v1.Health/Check")
    assert ask(b"") == b"\x08\x01", "the server is serving"
    assert error_of(lambda: ask(b"\x0a\x04nope"))[0] == grpc.StatusCode.NOT_FOUND, "unknown service"
    watch = channel.unary_stream("/grpc.health.v1.Health/Watch")
    call = watch(b"")
    assert next(call) == b"\x08\x01", "a watch sends the status at once"
    call.cancel()
    for version in ("v1", "v1alpha"):
        reflect = channel.stream_stream(
            f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo")
        # list_services = ""
        answers = list(reflect(iter([b"\x3a\x00"])))
        assert len(answers) == 1 and b"grpc.health.v1.Health" in answers[0], "the list of services"
        # file_containing_symbol = "grpc.health.v1.Health"
        answers = list(reflect(iter([b"\x22\x15grpc.health.v1.Health"])))
        assert b"health.proto" in answers[0], "the file of a service"
