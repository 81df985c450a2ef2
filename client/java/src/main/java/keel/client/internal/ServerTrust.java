package keel.client.internal;

import io.grpc.netty.shaded.io.netty.util.NetUtil;
import java.io.IOException;
import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Collection;
import java.util.List;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import keel.client.errors.KeelException;

/**
 * Checks a server as the JDK does, but never takes a common name for a host name. A CA for clients
 * puts users there, so a user with the name of a host could pose as a member.
 */
final class ServerTrust extends X509ExtendedTrustManager {
  private static final Integer DNS_NAME = 2;

  private final X509ExtendedTrustManager standard;

  private ServerTrust(X509ExtendedTrustManager standard) {
    this.standard = standard;
  }

  /** Trusts these CAs, or those of the JVM if the argument is null. */
  static ServerTrust of(X509Certificate[] authorities) {
    try {
      KeyStore store = null;
      if (authorities != null) {
        store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        for (X509Certificate authority : authorities) {
          store.setCertificateEntry("ca" + store.size(), authority);
        }
      }
      var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      factory.init(store);
      for (TrustManager manager : factory.getTrustManagers()) {
        if (manager instanceof X509ExtendedTrustManager standard) {
          return new ServerTrust(standard);
        }
      }
      throw new GeneralSecurityException("the JVM has no trust manager that checks host names");
    } catch (GeneralSecurityException | IOException e) {
      throw new KeelException.Tls("cannot set up TLS: " + e.getMessage(), e);
    }
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine)
      throws CertificateException {
    standard.checkServerTrusted(chain, type, engine);
    // The JDK uses the common name only for a host name, and if the certificate has no DNS name.
    String host = engine.getPeerHost();
    Collection<List<?>> names = chain[0].getSubjectAlternativeNames();
    if (NetUtil.createByteArrayFromIpAddressString(host) == null
        && (names == null || names.stream().noneMatch(name -> DNS_NAME.equals(name.get(0))))) {
      throw new CertificateException(
          "the certificate needs "
              + host
              + " as a subject alternative name, not as its common name");
    }
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket)
      throws CertificateException {
    throw unsupported();
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String type) throws CertificateException {
    throw unsupported();
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine)
      throws CertificateException {
    throw unsupported();
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket)
      throws CertificateException {
    throw unsupported();
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String type) throws CertificateException {
    throw unsupported();
  }

  @Override
  public X509Certificate[] getAcceptedIssuers() {
    return standard.getAcceptedIssuers();
  }

  private static CertificateException unsupported() {
    return new CertificateException("this trust manager serves only a client with an SSLEngine");
  }
}
