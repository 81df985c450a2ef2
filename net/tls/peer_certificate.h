// The verified certificate of the other end of a connection. Constant; its connection owns it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

struct x509_st;

namespace keel::net::tls {

class PeerCertificate {
 public:
  // Keeps a reference to `certificate`.
  explicit PeerCertificate(x509_st* certificate);
  ~PeerCertificate();
  PeerCertificate(const PeerCertificate&) = delete;
  PeerCertificate& operator=(const PeerCertificate&) = delete;

  // Empty if the certificate has none.
  [[nodiscard]] const std::string& common_name() const { return common_name_; }
  [[nodiscard]] bool HasSeveralCommonNames() const;
  // The DNS names and IP addresses for which it is valid.
  [[nodiscard]] std::vector<std::string> Hosts() const;
  // `host` is a DNS name or an IP address. A wildcard in the certificate matches names.
  [[nodiscard]] bool IsFor(const std::string& host) const;
  // The SHA-256 of its public key, with the algorithm and the curve.
  [[nodiscard]] std::string KeyHash() const;
  // In seconds since 1970.
  [[nodiscard]] int64_t expires_s() const;

 private:
  x509_st* const certificate_;
  const std::string common_name_;
};

}  // namespace keel::net::tls
