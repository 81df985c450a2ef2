// Options of TLS: the files of this side, the versions and cipher suites, and the certificates that
// this side accepts.
//
// One set of options serves both ends, because a member accepts and opens peer connections with the
// same certificate. These are plain values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace keel::net::tls {

enum class Version : uint8_t { kTls12, kTls13 };

struct Options {
  // PEM files. Intermediate certificates follow the certificate in its file.
  std::string certificate_file = {};
  std::string key_file = {};
  // CAs that may sign the certificate of the other side; empty: the CAs of the system.
  std::string trusted_ca_file = {};
  // Revocation lists (CRLs), as PEM or DER.
  std::string crl_file = {};

  // Unless this is 0, the first two files are those of a CA. This side then makes its own
  // certificate for these hosts and this key in memory, and renews it after a third of this time.
  int64_t issued_valid_s = 0;
  std::vector<std::string> issued_hosts = {};
  std::string issued_key = {};  // PEM; empty: a new one each time

  // Servers: accept only clients whose certificate a trusted CA has signed. Otherwise a server with
  // a trusted_ca_file also accepts clients without any certificate.
  bool requires_certificate = false;
  // Clients: false accepts every server, even an attacker's.
  bool verifies_server = true;
  // Clients: the host for which the server's certificate must be valid; empty: that of its address.
  std::string server_name = {};
  // If not empty, the certificate of the other side must have one of these common names, and must
  // be valid for one of these hosts.
  std::vector<std::string> allowed_names = {};
  std::vector<std::string> allowed_hosts = {};

  Version version_min = Version::kTls12;
  Version version_max = Version::kTls13;
  // IANA names; empty: all suites with forward secrecy and authenticated encryption.
  std::vector<std::string> cipher_suites = {};
  // Application protocols for ALPN, the preferred one first.
  std::vector<std::string> protocols = {};
};

}  // namespace keel::net::tls
