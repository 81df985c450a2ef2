#include "net/tls/errors.h"

#include <openssl/err.h>
#include <openssl/sslerr.h>

#include <array>
#include <ctime>
#include <utility>
#include <vector>

#include "api/errors/errors.h"
#include "net/tls/peer_certificate.h"

namespace keel::net::tls {

namespace {

std::string TimeText(const ASN1_TIME* time) {
  tm parts{};
  ASN1_TIME_to_tm(time, &parts);
  std::array<char, 32> text;
  const size_t bytes = std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S UTC", &parts);
  return {text.data(), bytes};
}

std::string Joined(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
  return text.empty() ? "no host" : text;
}

// The settings of the two sides do not fit each other, so a retry would fail in the same way.
Status Mismatch(std::string text, std::string_view reason = {}) {
  return WithKind(Unavailable(std::move(text)), ErrorKind::kTls, reason);
}

// Explains an alert, with which the other side refused this side.
Status ExplainAlert(int alert, const std::string& other, const std::string& self) {
  const std::string refused = "the " + other + " refused the certificate of this " + self + ": ";
  switch (alert) {
    case SSL_AD_UNKNOWN_CA:
      return Mismatch(refused + "it does not trust the CA that signed it");
    case SSL_AD_CERTIFICATE_EXPIRED:
      return Mismatch(refused + "it has expired");
    case SSL_AD_CERTIFICATE_REVOKED:
      return Mismatch(refused + "it was revoked");
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_ACCESS_DENIED:
      return Mismatch(refused + "its CA, its names or its purpose do not fit");
    case SSL_AD_CERTIFICATE_REQUIRED:
      return Mismatch("the " + other + " requires a certificate, and this " + self + " has none");
    case SSL_AD_NO_APPLICATION_PROTOCOL:
      return Unavailable(
          "the " + other +
          " speaks another protocol on this port (ALPN): clients must use the client port, and "
          "members the peer port");
    case SSL_AD_PROTOCOL_VERSION:
    case SSL_AD_HANDSHAKE_FAILURE:
      return Mismatch("the " + other + " shares no TLS version or cipher suite with this " + self);
    default:
      return Unavailable("the " + other +
                         " ended the connection: " + SSL_alert_desc_string_long(alert));
  }
}

}  // namespace

std::string TakeError(const std::string& otherwise) {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  std::string text = reason == nullptr ? otherwise : reason;
  ERR_clear_error();
  return text;
}

std::string SubjectOf(X509* certificate) {
  const PeerCertificate parsed(certificate);
  if (!parsed.common_name().empty()) return "CN=" + parsed.common_name();
  const BioPtr text(BIO_new(BIO_s_mem()));
  X509_NAME_print_ex(text.get(), X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253);
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(text.get(), &bytes);
  return size == 0 ? "without a name" : std::string(bytes, static_cast<size_t>(size));
}

Status ExplainRefusal(X509_STORE_CTX* verification, int error, bool by_server) {
  X509* const leaf = X509_STORE_CTX_get0_cert(verification);
  X509* failing = X509_STORE_CTX_get_current_cert(verification);
  if (failing == nullptr) failing = leaf;
  const std::string text = std::string("the ") + (by_server ? "client" : "server") +
                           "'s certificate (" + SubjectOf(leaf) + ") ";
  const std::string of_ca =
      failing == leaf ? "" : "is signed by " + SubjectOf(failing) + ", which ";
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return Mismatch(text + of_ca + "expired on " + TimeText(X509_get0_notAfter(failing)));
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return Mismatch(text + of_ca + "is valid only from " +
                      TimeText(X509_get0_notBefore(failing)) + " on: check the clocks");
    case X509_V_ERR_APPLICATION_VERIFICATION:
      return Mismatch(text + "has several common names: issue one with a single name");
    case X509_V_ERR_CERT_REVOKED:
      return Mismatch(text + "was revoked");
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return Mismatch(text + "is signed by no trusted CA", kUntrustedCa);
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return Mismatch(text + "is for another host: it is valid for " +
                      Joined(PeerCertificate(leaf).Hosts()));
    case X509_V_ERR_INVALID_PURPOSE:
      return Mismatch(text + "is not for a " + (by_server ? "client" : "server") +
                      ": its extended key usage lacks " +
                      (by_server ? "clientAuth" : "serverAuth"));
    case X509_V_ERR_CERT_REJECTED:
      return Mismatch(text + "has none of the names that are allowed here");
    default:
      return Mismatch(text + "is not valid: " + X509_verify_cert_error_string(error));
  }
}

Status ExplainFailure(unsigned long error, bool at_server) {
  const std::string other = at_server ? "client" : "server";
  const std::string self = at_server ? "server" : "client";
  const int reason = ERR_GET_REASON(error);
  if (ERR_GET_LIB(error) != ERR_LIB_SSL) return Unavailable(TakeError("the TLS connection failed"));
  if (reason > SSL_AD_REASON_OFFSET) {
    return ExplainAlert(reason - SSL_AD_REASON_OFFSET, other, self);
  }
  switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return Mismatch("the client has shown no certificate, and this port requires one");
    case SSL_R_NO_APPLICATION_PROTOCOL:
      return Unavailable("the " + other + " speaks another protocol than this port does (ALPN)");
    case SSL_R_NO_SHARED_CIPHER:
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
    case SSL_R_VERSION_TOO_HIGH:
    case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM:
      return Mismatch("the " + other + " shares no TLS version or cipher suite with this " + self);
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_HTTP_REQUEST:
      return Mismatch("the " + other + " does not speak TLS on this port" +
                      (at_server ? "" : ": use http:// instead of https://"));
    default:
      return Unavailable("the TLS connection failed: " + TakeError("unknown reason"));
  }
}

}  // namespace keel::net::tls
