package keel.client.internal;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses certificates and private keys. Java 17 itself reads no key in the PEM format. */
final class Pem {
  private static final Pattern CERTIFICATE =
      Pattern.compile("-----BEGIN CERTIFICATE-----([\\w+/=\\s]+)-----END");
  private static final Pattern KEY =
      Pattern.compile("-----BEGIN (RSA |EC )?PRIVATE KEY-----([\\w+/=\\s]+)-----END");
  private static final int DER_SEQUENCE = 0x30;
  private static final int DER_OCTET_STRING = 0x04;
  private static final byte[] DER_VERSION_0 = {0x02, 1, 0};

  private Pem() {}

  static X509Certificate[] parseCertificates(String text) throws GeneralSecurityException {
    CertificateFactory factory = CertificateFactory.getInstance("X.509");
    List<X509Certificate> found = new ArrayList<>();
    for (Matcher block = CERTIFICATE.matcher(text); block.find(); ) {
      var der = new ByteArrayInputStream(decode(block.group(1)));
      found.add((X509Certificate) factory.generateCertificate(der));
    }
    if (found.isEmpty()) {
      throw new GeneralSecurityException("want a PEM file with BEGIN CERTIFICATE");
    }
    return found.toArray(X509Certificate[]::new);
  }

  /** Parses a key in PKCS #8, PKCS #1 or SEC 1, and checks that it belongs to the certificate. */
  static PrivateKey parseKey(String text, X509Certificate certificate)
      throws GeneralSecurityException {
    Matcher block = KEY.matcher(text);
    if (!block.find()) {
      throw new GeneralSecurityException("want a PEM file with a private key without a password");
    }
    PublicKey publicKey = certificate.getPublicKey();
    byte[] der = decode(block.group(2));
    if (block.group(1) != null) {
      // PKCS #8 is the older format together with the algorithm, which the certificate names.
      der =
          encode(
              DER_SEQUENCE, DER_VERSION_0, algorithmOf(publicKey), encode(DER_OCTET_STRING, der));
    }
    PrivateKey key =
        KeyFactory.getInstance(publicKey.getAlgorithm())
            .generatePrivate(new PKCS8EncodedKeySpec(der));
    checkPair(key, publicKey);
    return key;
  }

  private static void checkPair(PrivateKey key, PublicKey publicKey)
      throws GeneralSecurityException {
    Signature signature =
        Signature.getInstance(
            switch (key.getAlgorithm()) {
              case "RSA" -> "SHA256withRSA";
              case "EC" -> "SHA256withECDSA";
              default -> key.getAlgorithm();
            });
    signature.initSign(key);
    signature.update((byte) 0);
    byte[] signed = signature.sign();
    signature.initVerify(publicKey);
    signature.update((byte) 0);
    if (!signature.verify(signed)) {
      throw new GeneralSecurityException("the key belongs to another certificate");
    }
  }

  /** Returns the first element of a SubjectPublicKeyInfo. It is shorter than 128 bytes. */
  private static byte[] algorithmOf(PublicKey key) {
    byte[] der = key.getEncoded();
    int start = 2 + (der[1] < 0 ? der[1] & 0x7f : 0);
    return Arrays.copyOfRange(der, start, start + 2 + (der[start + 1] & 0x7f));
  }

  private static byte[] encode(int tag, byte[]... parts) {
    var content = new ByteArrayOutputStream();
    Arrays.stream(parts).forEach(content::writeBytes);
    ByteBuffer der = ByteBuffer.allocate(content.size() + 4).put((byte) tag);
    if (content.size() > 0xff) {
      der.put((byte) 0x82).put((byte) (content.size() >> 8));
    } else if (content.size() > 0x7f) {
      der.put((byte) 0x81);
    }
    der.put((byte) content.size()).put(content.toByteArray());
    return Arrays.copyOf(der.array(), der.position());
  }

  private static byte[] decode(String base64) throws GeneralSecurityException {
    try {
      return Base64.getMimeDecoder().decode(base64);
    } catch (IllegalArgumentException e) {
      throw new GeneralSecurityException("the PEM file is damaged", e);
    }
  }
}
