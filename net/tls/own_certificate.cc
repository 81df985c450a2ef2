#include "net/tls/own_certificate.h"

#include <memory>

#include "net/tls/errors.h"
#include "net/tls/openssl_ptr.h"

namespace keel::net::tls {

Status CheckOwnCertificate(const Context& context, bool trusts_same_cas) {
  const Options& options = context.options();
  X509* const own = SSL_CTX_get0_certificate(context.get());
  if (X509_cmp_timeframe(nullptr, X509_get0_notBefore(own), X509_get0_notAfter(own)) != 0) {
    return FailedPrecondition(options.certificate_file +
                              " has expired or is not valid yet: renew it, or correct the clock");
  }
  if (!trusts_same_cas || options.trusted_ca_file.empty()) return {};
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context.get(), &chain);
  const std::unique_ptr<X509_STORE_CTX, OpenSslFree<X509_STORE_CTX_free>> verification(
      X509_STORE_CTX_new());
  if (verification == nullptr ||
      X509_STORE_CTX_init(verification.get(), SSL_CTX_get_cert_store(context.get()), own, chain) !=
          1) {
    return Internal(TakeError("no memory"));
  }
  if (X509_verify_cert(verification.get()) == 1) return {};
  return FailedPrecondition(
      options.certificate_file + " is not accepted by the CAs in " + options.trusted_ca_file +
      " (" + X509_verify_cert_error_string(X509_STORE_CTX_get_error(verification.get())) +
      "): replace one of the two files");
}

}  // namespace keel::net::tls
