package keel.client.internal;

import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.Parser;
import io.grpc.Drainable;
import io.grpc.KnownLength;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import keel.client.errors.KeelException;

/**
 * The methods that the client calls. They carry bytes, so that the caller's thread encodes and
 * decodes the messages, and a retry does not encode its request again.
 */
public enum Rpc {
  RANGE("etcdserverpb.KV/Range"),
  PUT("etcdserverpb.KV/Put"),
  DELETE("etcdserverpb.KV/DeleteRange"),
  TXN("keel.api.KV/Txn"),
  BATCH("keel.api.Batch/Calls"),
  CREATE_TABLE("keel.api.Tables/Create"),
  LIST_TABLES("keel.api.Tables/List"),
  DROP_TABLE("keel.api.Tables/Drop"),
  AWAIT_TASK("keel.api.Tables/AwaitTask"),
  WATCH("etcdserverpb.Watch/Watch"),
  GRANT("etcdserverpb.Lease/LeaseGrant"),
  REVOKE("etcdserverpb.Lease/LeaseRevoke"),
  // This is a stream, which works like a unary call if it carries one request.
  KEEP_ALIVE("etcdserverpb.Lease/LeaseKeepAlive"),
  AUTHENTICATE("etcdserverpb.Auth/Authenticate"),
  AUTH_STATUS("etcdserverpb.Auth/AuthStatus"),
  STATUS("etcdserverpb.Maintenance/Status"),
  MEMBER_LIST("etcdserverpb.Cluster/MemberList"),
  OPEN_SESSION("keel.api.Session/Open"),
  CLOSE_SESSION("keel.api.Session/Close");

  private static final Metadata.Key<String> DETAILS =
      Metadata.Key.of("keel-details", Metadata.ASCII_STRING_MARSHALLER);
  private static final Metadata.Key<String> AVOID_FENCED =
      Metadata.Key.of("keel-avoid-fenced", Metadata.ASCII_STRING_MARSHALLER);

  final MethodDescriptor<byte[], byte[]> method;
  // A merged call names its method like this.
  final ByteString path;

  /** Returns a name such as etcdserverpb.KV/Put. */
  public String fullName() {
    return method.getFullMethodName();
  }

  Rpc(String name) {
    path = ByteString.copyFromUtf8("/" + name);
    var bytes = new BytesMarshaller();
    method =
        MethodDescriptor.newBuilder(bytes, bytes)
            .setFullMethodName(name)
            .setType(
                name.endsWith("/Watch") || name.endsWith("/Calls")
                    ? MethodDescriptor.MethodType.BIDI_STREAMING
                    : MethodDescriptor.MethodType.UNARY)
            .build();
  }

  /**
   * Returns the metadata of every call. With it, errors have details, and a fenced member refuses
   * even the calls of discovery, so that the client never follows its leader.
   */
  static Metadata newMetadata() {
    var metadata = new Metadata();
    metadata.put(DETAILS, "true");
    metadata.put(AVOID_FENCED, "true");
    return metadata;
  }

  /** Decodes a reply. Any thread may call it. */
  public static <T> T parse(Parser<T> parser, byte[] reply) {
    try {
      return parser.parseFrom(reply);
    } catch (InvalidProtocolBufferException e) {
      throw new KeelException("the server's reply is invalid: check that it is Keel", e);
    }
  }

  private static final class BytesMarshaller implements MethodDescriptor.Marshaller<byte[]> {
    @Override
    public InputStream stream(byte[] message) {
      return new MessageStream(message);
    }

    @Override
    public byte[] parse(InputStream stream) {
      try {
        return stream instanceof KnownLength
            ? stream.readNBytes(stream.available())
            : stream.readAllBytes();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }

  /** Lets gRPC copy a message straight into its frame. */
  private static final class MessageStream extends ByteArrayInputStream
      implements KnownLength, Drainable {
    MessageStream(byte[] message) {
      super(message);
    }

    @Override
    public int drainTo(OutputStream target) throws IOException {
      return (int) transferTo(target);
    }
  }
}
