package keel.client.internal;

import io.grpc.netty.shaded.io.grpc.netty.GrpcSslContexts;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContextBuilder;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslProvider;
import io.grpc.netty.shaded.io.netty.handler.ssl.util.InsecureTrustManagerFactory;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.cert.X509Certificate;
import java.util.List;
import javax.net.ssl.SSLException;
import keel.client.errors.KeelException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Makes the TLS context from PEM files, and makes it again when the files have changed. */
public final class TlsFiles {
  private static final Logger LOG = LoggerFactory.getLogger(TlsFiles.class);

  private final Path ca;
  private final Path certificate;
  private final Path key;
  private final boolean verifiesServer;
  private List<String> contents;
  private SslContext context;
  private String loggedProblem;

  /** Reads the files, of which any may be null. Without a CA, the JVM's trust store applies. */
  public TlsFiles(Path ca, Path certificate, Path key, boolean verifiesServer) {
    if ((certificate == null) != (key == null)) {
      throw new KeelException.InvalidArgument(
          "a client certificate needs two files: set both the certificate and its key");
    }
    this.ca = ca;
    this.certificate = certificate;
    this.key = key;
    this.verifiesServer = verifiesServer;
    load();
  }

  /** Returns the context for a new connection. */
  SslContext current() {
    try {
      load();
      loggedProblem = null;
    } catch (KeelException e) {
      // During a rotation the certificate may be new while its key is still the old one.
      if (!e.getMessage().equals(loggedProblem)) {
        loggedProblem = e.getMessage();
        LOG.warn("The TLS files cannot be used, so the old ones stay in use: {}", loggedProblem);
      }
    }
    return context;
  }

  private void load() {
    List<String> found = List.of(read(ca), read(certificate), read(key));
    if (found.equals(contents)) {
      return;
    }
    contents = found;
    // The JDK's TLS needs no native library, and reports the same errors on all platforms.
    SslContextBuilder builder =
        GrpcSslContexts.configure(SslContextBuilder.forClient(), SslProvider.JDK);
    if (!verifiesServer) {
      builder.trustManager(InsecureTrustManagerFactory.INSTANCE);
    } else {
      builder.trustManager(ServerTrust.of(ca == null ? null : parseCertificates(ca, found.get(0))));
    }
    if (certificate != null) {
      X509Certificate[] chain = parseCertificates(certificate, found.get(1));
      try {
        builder.keyManager(Pem.parseKey(found.get(2), chain[0]), chain);
      } catch (GeneralSecurityException e) {
        throw new KeelException.Tls(
            key + " is not the TLS key of the certificate " + certificate + ": " + e.getMessage(),
            e);
      }
    }
    try {
      context = builder.build();
    } catch (SSLException e) {
      throw new KeelException.Tls("cannot set up TLS: " + e.getMessage(), e);
    }
  }

  private static X509Certificate[] parseCertificates(Path file, String text) {
    try {
      return Pem.parseCertificates(text);
    } catch (GeneralSecurityException e) {
      throw new KeelException.Tls(file + " has no valid TLS certificate: " + e.getMessage(), e);
    }
  }

  private static String read(Path file) {
    try {
      return file == null ? "" : Files.readString(file, StandardCharsets.ISO_8859_1);
    } catch (IOException e) {
      throw new KeelException.Tls(
          "cannot read the TLS certificate or key " + file + ": " + e.getClass().getSimpleName(),
          e);
    }
  }
}
