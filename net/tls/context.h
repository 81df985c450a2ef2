// The state that all TLS connections of a port, or of a client, share: certificate and key, trusted
// CAs, revoked certificates, and rules for the other side.
//
// A context never changes: when a file changes, ContextSource creates a new one, and existing
// connections keep theirs. Clients can resume a session only in the context that began it, so a
// revoked certificate cannot return by an old session. Any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/result.h"
#include "net/tls/options.h"

struct ssl_ctx_st;
struct x509_store_ctx_st;

namespace keel::net::tls {

// Contents of the files in Options; empty for files that are not set.
struct Files {
  std::string certificate;
  std::string key;
  std::string trusted_ca;
  std::string crl;

  friend bool operator==(const Files&, const Files&) = default;
};
[[nodiscard]] Result<Files> ReadFiles(const Options& options);

class Context {
 public:
  // Fails with INVALID_ARGUMENT, which names the wrong file or option.
  [[nodiscard]] static Result<std::shared_ptr<const Context>> Make(const Options& options,
                                                                   Files files);
  ~Context();
  Context(const Context&) = delete;
  Context& operator=(const Context&) = delete;

  [[nodiscard]] ssl_ctx_st* get() const { return context_; }
  [[nodiscard]] const Options& options() const { return options_; }
  [[nodiscard]] const Files& files() const { return files_; }
  // When the certificate of this side expires, in seconds since 1970; 0 without a certificate.
  // If this side issues its own certificates, it is the expiry of their CA.
  [[nodiscard]] int64_t expires_s() const { return expires_s_; }
  // Returns whether this side has issued its own certificate, and should issue another one.
  [[nodiscard]] bool NeedsRenewal() const;

 private:
  struct Revoked;

  Context(const Options& options, Files files);
  [[nodiscard]] Status SetProtocols();
  [[nodiscard]] Status SetCipherSuites();
  [[nodiscard]] Status SetCertificate();
  [[nodiscard]] Status SetTrusted();
  [[nodiscard]] Status SetRevoked();
  // OpenSSL's callbacks.
  static int Verify(x509_store_ctx_st* verification, void* context);
  [[nodiscard]] int CheckRules(x509_store_ctx_st* verification) const;

  const Options options_;
  const Files files_;
  std::string alpn_;  // the protocols, each after its length
  int64_t expires_s_ = 0;
  int64_t issued_at_s_ = 0;
  std::unique_ptr<Revoked> revoked_;
  ssl_ctx_st* const context_;
};

}  // namespace keel::net::tls
