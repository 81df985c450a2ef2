#include "net/tls/context.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <ctime>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/fs/read_file.h"
#include "base/text.h"
#include "net/tls/errors.h"
#include "net/tls/issue.h"
#include "net/tls/openssl_ptr.h"
#include "net/tls/peer_certificate.h"
#include "net/tls/stream.h"

namespace keel::net::tls {

namespace {

// The suites that HTTP/2 allows (RFC 9113, appendix A): forward secrecy and authenticated
// encryption. AES-128 is first because it is the fastest.
constexpr char kCipherSuites[] =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:"
    "ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:"
    "ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305";
constexpr char kCipherSuitesOfTls13[] =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr char kGroups[] = "X25519:P-256:P-384:P-521";
constexpr unsigned char kSessionContext[] = "keel";

Result<std::string> ReadIfNamed(const std::string& path) {
  if (path.empty()) return std::string();
  KEEL_ASSIGN_OR_RETURN(std::string contents, ReadFile(path));
  if (contents.empty()) return InvalidArgument(path + " is empty");
  return contents;
}

// Returns all certificates of a PEM file in order, and ignores other objects.
Result<std::vector<CertificatePtr>> ParseCertificates(const std::string& pem,
                                                      const std::string& path) {
  ERR_clear_error();
  const BioPtr input = ReadFrom(pem);
  std::vector<CertificatePtr> certificates;
  while (X509* const next = PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr)) {
    certificates.emplace_back(next);
  }
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string error = TakeError("no certificate");
  if (!at_end) return InvalidArgument(path + " has a damaged certificate: " + error);
  if (certificates.empty()) return InvalidArgument(path + " has no certificate in PEM format");
  return certificates;
}

Result<KeyPtr> ParseKey(const std::string& pem, const std::string& path) {
  ERR_clear_error();
  const BioPtr input = ReadFrom(pem);
  KeyPtr key(PEM_read_bio_PrivateKey(input.get(), nullptr, RefusePassphrase, nullptr));
  if (key != nullptr) return key;
  const bool is_encrypted = pem.find("ENCRYPTED") != std::string::npos;
  const std::string error = TakeError("unknown format");
  if (is_encrypted) {
    return InvalidArgument(path + " is encrypted: decrypt it (openssl pkey) and protect the file");
  }
  return InvalidArgument(path + " has no private key in PEM format: " + error);
}

int SelectProtocol(SSL*, const unsigned char** chosen, unsigned char* chosen_bytes,
                   const unsigned char* offered, unsigned int offered_bytes, void* own) {
  const auto& protocols = *static_cast<const std::string*>(own);
  unsigned char* found = nullptr;
  const int result = SSL_select_next_proto(
      &found, chosen_bytes, reinterpret_cast<const unsigned char*>(protocols.data()),
      static_cast<unsigned int>(protocols.size()), offered, offered_bytes);
  *chosen = found;
  return result == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

int ToOpenSsl(Version version) {
  return version == Version::kTls12 ? TLS1_2_VERSION : TLS1_3_VERSION;
}

// Counts the BEGIN and END lines of revocation lists, wherever they are.
size_t CountCrlMarkers(std::string_view pem) {
  constexpr std::string_view kMarker = "X509 CRL-----";
  size_t count = 0;
  for (size_t at = pem.find(kMarker); at != std::string::npos; at = pem.find(kMarker, at + 1)) {
    ++count;
  }
  return count;
}

}  // namespace

Result<Files> ReadFiles(const Options& options) {
  Files files;
  KEEL_ASSIGN_OR_RETURN(files.certificate, ReadIfNamed(options.certificate_file));
  KEEL_ASSIGN_OR_RETURN(files.key, ReadIfNamed(options.key_file));
  KEEL_ASSIGN_OR_RETURN(files.trusted_ca, ReadIfNamed(options.trusted_ca_file));
  KEEL_ASSIGN_OR_RETURN(files.crl, ReadIfNamed(options.crl_file));
  return files;
}

struct Context::Revoked {
  std::vector<CrlPtr> lists;
};

Context::Context(const Options& options, Files files)
    : options_(options),
      files_(std::move(files)),
      revoked_(std::make_unique<Revoked>()),
      context_(SSL_CTX_new(TLS_method())) {
  KEEL_CHECK(context_ != nullptr) << "SSL_CTX_new: " << TakeError("no memory");
  SSL_CTX_set_options(context_, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
                                    SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
                                    SSL_OP_IGNORE_UNEXPECTED_EOF);
  // Idle connections keep no buffers, and one read takes all available records.
  SSL_CTX_set_mode(context_, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                                 SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context_, 1);
  // Servers store no sessions: the client sends its session back in an encrypted ticket.
  SSL_CTX_set_session_cache_mode(context_, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
  SSL_CTX_sess_set_new_cb(context_, Stream::OnNewSession);
  SSL_CTX_set_num_tickets(context_, 1);
  SSL_CTX_set_session_id_context(context_, kSessionContext, sizeof(kSessionContext));
  SSL_CTX_set_cert_verify_callback(context_, Verify, this);
}

Context::~Context() { SSL_CTX_free(context_); }

Result<std::shared_ptr<const Context>> Context::Make(const Options& options, Files files) {
  std::shared_ptr<Context> context(new Context(options, std::move(files)));
  KEEL_RETURN_IF_ERROR(context->SetProtocols());
  KEEL_RETURN_IF_ERROR(context->SetCipherSuites());
  KEEL_RETURN_IF_ERROR(context->SetCertificate());
  KEEL_RETURN_IF_ERROR(context->SetTrusted());
  KEEL_RETURN_IF_ERROR(context->SetRevoked());
  return std::shared_ptr<const Context>(std::move(context));
}

Status Context::SetProtocols() {
  if (options_.version_max < options_.version_min) {
    return InvalidArgument("the largest TLS version is below the smallest");
  }
  SSL_CTX_set_min_proto_version(context_, ToOpenSsl(options_.version_min));
  SSL_CTX_set_max_proto_version(context_, ToOpenSsl(options_.version_max));
  KEEL_CHECK(SSL_CTX_set1_groups_list(context_, kGroups) == 1) << TakeError("no groups");
  for (const std::string& protocol : options_.protocols) {
    alpn_ += static_cast<char>(protocol.size());
    alpn_ += protocol;
  }
  if (alpn_.empty()) return {};
  SSL_CTX_set_alpn_select_cb(context_, SelectProtocol, &alpn_);
  SSL_CTX_set_alpn_protos(context_, reinterpret_cast<const unsigned char*>(alpn_.data()),
                          static_cast<unsigned int>(alpn_.size()));
  return {};
}

// TLS 1.3 has its own suites. If the options name only suites of TLS 1.2, TLS 1.3 keeps its
// default; if they name only suites of TLS 1.3, TLS 1.2 is disabled.
Status Context::SetCipherSuites() {
  std::string older;
  std::string newer;
  for (std::string name : options_.cipher_suites) {
    // Go's names for these two suites lack the hash.
    if (name.ends_with("_CHACHA20_POLY1305")) name += "_SHA256";
    const std::string known = OPENSSL_cipher_name(name.c_str());
    const bool is_newer = name.starts_with("TLS_AES_") || name.starts_with("TLS_CHACHA20_");
    ERR_clear_error();
    const int taken = is_newer ? SSL_CTX_set_ciphersuites(context_, name.c_str())
                               : SSL_CTX_set_cipher_list(context_, known.c_str());
    ERR_clear_error();
    if (taken != 1 || known == "(NONE)") {
      return InvalidArgument("unknown or unsafe cipher suite " + name +
                             ": want names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256");
    }
    std::string& list = is_newer ? newer : older;
    list += (list.empty() ? "" : ":") + (is_newer ? name : known);
  }
  SSL_CTX_set_ciphersuites(context_, newer.empty() ? kCipherSuitesOfTls13 : newer.c_str());
  SSL_CTX_set_cipher_list(context_, older.empty() ? kCipherSuites : older.c_str());
  if (newer.empty() || !older.empty()) return {};
  if (options_.version_max == Version::kTls12) {
    return InvalidArgument("all cipher suites are for TLS 1.3, and only TLS 1.2 is allowed");
  }
  SSL_CTX_set_min_proto_version(context_, TLS1_3_VERSION);
  return {};
}

Status Context::SetCertificate() {
  if (files_.certificate.empty() && files_.key.empty()) return {};
  if (files_.certificate.empty() || files_.key.empty()) {
    return InvalidArgument(
        "a certificate and its key go together: one of the two files is missing");
  }
  KeyPair pair{.certificate = files_.certificate, .key = files_.key};
  KEEL_ASSIGN_OR_RETURN(std::vector<CertificatePtr> chain,
                        ParseCertificates(pair.certificate, options_.certificate_file));
  expires_s_ = PeerCertificate(chain.front().get()).expires_s();
  if (options_.issued_valid_s != 0) {
    Result<KeyPair> issued = IssueCertificate({.common_name = "Keel member",
                                               .hosts = options_.issued_hosts,
                                               .valid_s = options_.issued_valid_s,
                                               .backdated_s = kWrongClockS,
                                               .key = options_.issued_key},
                                              &pair);
    if (!issued.ok())
      return InvalidArgument(options_.key_file + ": " + std::string(issued.status().message()));
    pair = *std::move(issued);
    issued_at_s_ = std::time(nullptr);
    KEEL_ASSIGN_OR_RETURN(chain, ParseCertificates(pair.certificate, options_.certificate_file));
  }
  KEEL_ASSIGN_OR_RETURN(const KeyPtr key, ParseKey(pair.key, options_.key_file));
  X509* const own = chain.front().get();
  if (X509_check_private_key(own, key.get()) != 1) {
    ERR_clear_error();
    return InvalidArgument("the key in " + options_.key_file +
                           " does not belong to the certificate in " + options_.certificate_file);
  }
  if (SSL_CTX_use_certificate(context_, own) != 1 ||
      SSL_CTX_use_PrivateKey(context_, key.get()) != 1) {
    return InvalidArgument(options_.certificate_file + ": " + TakeError("cannot be used"));
  }
  for (size_t i = 1; i < chain.size(); ++i) SSL_CTX_add1_chain_cert(context_, chain[i].get());
  return {};
}

bool Context::NeedsRenewal() const {
  if (options_.issued_valid_s == 0) return false;
  // The age is negative after the clock was set back.
  const int64_t age_s = std::time(nullptr) - issued_at_s_;
  return age_s < 0 || age_s > options_.issued_valid_s / 3;
}

Status Context::SetTrusted() {
  X509_STORE* const store = SSL_CTX_get_cert_store(context_);
  // The trusted certificate may also be an intermediate CA or the server's certificate itself.
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  if (options_.trusted_ca_file.empty()) {
    SSL_CTX_set_default_verify_paths(context_);
    return {};
  }
  KEEL_ASSIGN_OR_RETURN(const std::vector<CertificatePtr> trusted,
                        ParseCertificates(files_.trusted_ca, options_.trusted_ca_file));
  for (const CertificatePtr& certificate : trusted) X509_STORE_add_cert(store, certificate.get());
  return {};
}

Status Context::SetRevoked() {
  if (options_.crl_file.empty()) return {};
  ERR_clear_error();
  // OpenSSL skips everything between PEM blocks. So a file with binary parts must be DER
  // throughout, or some of its revocations would be ignored.
  const bool is_der = std::ranges::any_of(files_.crl, [](unsigned char c) { return c < '\t'; });
  const BioPtr input = ReadFrom(files_.crl);
  std::string_view rest = files_.crl;
  while (X509_CRL* const next =
             is_der ? d2i_X509_CRL_bio(input.get(), nullptr)
                    : PEM_read_bio_X509_CRL(input.get(), nullptr, nullptr, nullptr)) {
    revoked_->lists.emplace_back(next);
    rest.remove_prefix(rest.size() - BIO_ctrl_pending(input.get()));
  }
  // OpenSSL also skips a list whose BEGIN line is damaged, or which follows a missing END line.
  const bool is_all_read = is_der ? Trim(rest).empty()
                                  : ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE &&
                                        CountCrlMarkers(files_.crl) == 2 * revoked_->lists.size();
  const std::string error = TakeError("unknown format");
  if (!revoked_->lists.empty() && is_all_read) return {};
  return InvalidArgument(options_.crl_file +
                         " has no list of revoked certificates, or a damaged one (" + error +
                         "): want lists that are all PEM or all DER");
}

// ---- the other side's certificate ----

int Context::Verify(x509_store_ctx_st* verification, void* context) {
  const auto* const self = static_cast<const Context*>(context);
  auto* const ssl = static_cast<SSL*>(
      X509_STORE_CTX_get_ex_data(verification, SSL_get_ex_data_X509_STORE_CTX_idx()));
  // OpenSSL also verifies for a client that accepts every server.
  if (SSL_get_verify_mode(ssl) == SSL_VERIFY_NONE) return 1;
  int error = X509_V_OK;
  if (X509_verify_cert(verification) != 1) {
    error = X509_STORE_CTX_get_error(verification);
  } else {
    error = self->CheckRules(verification);
    X509_STORE_CTX_set_error(verification, error);
  }
  if (error == X509_V_OK) return 1;
  Stream::Of(ssl)->SetRefusal(ExplainRefusal(verification, error, SSL_is_server(ssl) == 1));
  return 0;
}

// Like etcd, uses a revocation list even after its expiry: a missed update must not lock out all
// clients.
int Context::CheckRules(x509_store_ctx_st* verification) const {
  const STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(verification);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    X509* const certificate = sk_X509_value(chain, i);
    for (const CrlPtr& list : revoked_->lists) {
      X509_REVOKED* entry = nullptr;
      if (X509_NAME_cmp(X509_CRL_get_issuer(list.get()), X509_get_issuer_name(certificate)) != 0) {
        continue;
      }
      if (X509_CRL_get0_by_cert(list.get(), &entry, certificate) == 1)
        return X509_V_ERR_CERT_REVOKED;
    }
  }
  const PeerCertificate leaf(X509_STORE_CTX_get0_cert(verification));
  // Go takes the last common name, and most other programs the first. So the CA may have checked
  // another name than the one that would become the user's.
  const auto* const ssl = static_cast<const SSL*>(
      X509_STORE_CTX_get_ex_data(verification, SSL_get_ex_data_X509_STORE_CTX_idx()));
  if (SSL_is_server(ssl) == 1 && leaf.HasSeveralCommonNames())
    return X509_V_ERR_APPLICATION_VERIFICATION;
  const auto has_name = [&](const std::string& name) { return name == leaf.common_name(); };
  const auto is_for = [&](const std::string& host) { return leaf.IsFor(host); };
  const bool names_fit =
      options_.allowed_names.empty() || std::ranges::any_of(options_.allowed_names, has_name);
  const bool hosts_fit =
      options_.allowed_hosts.empty() || std::ranges::any_of(options_.allowed_hosts, is_for);
  return names_fit && hosts_fit ? X509_V_OK : X509_V_ERR_CERT_REJECTED;
}

}  // namespace keel::net::tls
