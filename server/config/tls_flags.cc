// The flags of keeld for TLS, with etcd's names. See server/config/flags.h.
#include <gflags/gflags.h>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/text.h"
#include "net/tls/issue.h"
#include "net/transport/server_session.h"
#include "server/config/flags.h"

namespace keel::server {

namespace {

bool IsVersion(const char* /*flag*/, const std::string& value) {
  return value.empty() || value == "TLS1.2" || value == "TLS1.3";
}
bool IsYears(const char* /*flag*/, uint64_t value) { return value >= 1 && value <= 100; }
int64_t WholeSeconds(const std::string& duration) {
  return static_cast<int64_t>(ParseDurationNs(duration).value_or(0) / 1'000'000'000);
}
bool IsValidity(const char* /*flag*/, const std::string& value) { return WholeSeconds(value) >= 6; }

}  // namespace

DEFINE_string(
    ca_dir, "",
    "TLS: Folder with the cluster's own CA and this member's key, as keelctl cluster init "
    "makes it.");
DEFINE_string(cert_validity, "2160h",
              "TLS: How long the certificates from --ca-dir are valid, at least 6s.");
DEFINE_validator(cert_validity, IsValidity);

DEFINE_string(cert_file, "",
              "TLS: Certificate for clients (PEM); https:// in --listen-client-urls needs one.");
DEFINE_string(key_file, "", "TLS: Private key of --cert-file.");
DEFINE_string(trusted_ca_file, "",
              "TLS: CAs that sign the certificates of clients; with it, clients need one.");
DEFINE_bool(client_cert_auth, false,
            "TLS: Accept only clients with a certificate; needs --trusted-ca-file.");
DEFINE_string(client_crl_file, "", "TLS: List of client certificates that were revoked.");
DEFINE_string(client_cert_allowed_hostname, "",
              "TLS: Hosts for one of which the certificate of a client must be valid.");
DEFINE_bool(auto_tls, false,
            "TLS: Serve clients with a self-signed certificate, kept in --data-dir.");

DEFINE_string(peer_cert_file, "",
              "TLS: Certificate for members (PEM); https:// in --listen-peer-urls needs one.");
DEFINE_string(peer_key_file, "", "TLS: Private key of --peer-cert-file.");
DEFINE_string(peer_trusted_ca_file, "",
              "TLS: CAs that sign the certificates of members; with it, members need one.");
DEFINE_bool(peer_client_cert_auth, false,
            "TLS: Accept only members with a certificate; needs --peer-trusted-ca-file.");
DEFINE_string(peer_crl_file, "", "TLS: List of member certificates that were revoked.");
DEFINE_string(peer_cert_allowed_cn, "",
              "TLS: Common names, one of which the certificate of a member must have.");
DEFINE_string(peer_cert_allowed_hostname, "",
              "TLS: Hosts for one of which the certificate of a member must be valid.");
DEFINE_string(peer_client_cert_file, "",
              "TLS: Certificate for connections to other members; by default --peer-cert-file.");
DEFINE_string(peer_client_key_file, "", "TLS: Private key of --peer-client-cert-file.");
DEFINE_bool(peer_skip_client_san_verification, false,
            "TLS: Accept members whose certificate is not valid for their peer URLs.");
DEFINE_bool(peer_auto_tls, false,
            "TLS: Encrypt between members with certificates that nobody verifies.");

DEFINE_uint64(self_signed_cert_validity, 1,
              "TLS: Years for which the certificate of --auto-tls is valid, from 1 to 100.");
DEFINE_validator(self_signed_cert_validity, IsYears);
DEFINE_string(tls_min_version, "TLS1.2", "TLS: Lowest version that is accepted.");
DEFINE_validator(tls_min_version, IsVersion);
DEFINE_string(tls_max_version, "TLS1.3", "TLS: Highest version that is accepted.");
DEFINE_validator(tls_max_version, IsVersion);
DEFINE_string(cipher_suites, "",
              "TLS: Accepted cipher suites, by their IANA names; by default the secure ones.");

namespace {

using net::tls::Options;
using net::tls::Version;

void SetVersionsAndCiphers(Options* options) {
  if (FLAGS_tls_min_version == "TLS1.3") options->version_min = Version::kTls13;
  if (FLAGS_tls_max_version == "TLS1.2") options->version_max = Version::kTls12;
  options->cipher_suites = SplitList(FLAGS_cipher_suites);
}

// CompleteConfig adds the hosts. A read replica has a certificate instead of the key of the CA.
Status UseOwnCa(Options* options) {
  if (FLAGS_ca_dir.empty()) return {};
  if (!(options->certificate_file + options->key_file + options->trusted_ca_file).empty() ||
      FLAGS_auto_tls || FLAGS_peer_auto_tls || !FLAGS_peer_client_cert_file.empty()) {
    return InvalidArgument(
        "--ca-dir replaces the flags for certificates, keys and trusted CAs, and --auto-tls: set "
        "either it or them");
  }
  options->trusted_ca_file = FLAGS_ca_dir + "/ca.pem";
  options->certificate_file = FLAGS_ca_dir + "/replica.pem";
  options->key_file = FLAGS_ca_dir + "/member.key";
  if (ReadFile(options->certificate_file).status().code() != Code::kNotFound) return {};
  KEEL_ASSIGN_OR_RETURN(options->issued_key, ReadFile(options->key_file));
  options->certificate_file = options->trusted_ca_file;
  options->key_file = FLAGS_ca_dir + "/ca.key";
  options->issued_valid_s = WholeSeconds(FLAGS_cert_validity);
  return {};
}

// Members know each other by their keys, so their hosts do not matter.
Status UseMemberKey(Config* config) {
  if (FLAGS_ca_dir.empty()) return {};
  config->peer_rules.checks_hosts = false;
  config->peer_tls.server_name = "localhost";
  peers::MemberKey& own = config->peer_rules.own;
  KEEL_ASSIGN_OR_RETURN(own.vouchers, ReadFile(FLAGS_ca_dir + "/vouchers.pem"));
  own.at_join = node::DecodeConfigEntry(ReadFile(FLAGS_ca_dir + "/first-members").value_or(""));
  const auto chain = net::tls::ReadVouchers(own.vouchers);
  if (chain.empty())
    return InvalidArgument(FLAGS_ca_dir + "/vouchers.pem is damaged: replace this member");
  own.hash = chain.front().key_hash;
  return {};
}

// Checks the TLS flags whose names begin with `prefix`.
Status CheckCertificate(const Options& options, bool needs_ca, const std::string& prefix) {
  if (options.certificate_file.empty() != options.key_file.empty()) {
    return InvalidArgument(prefix + "cert-file and " + prefix + "key-file go together: set both");
  }
  // Do not fall back to the system's CAs: anyone with a public certificate could connect.
  if (needs_ca && options.trusted_ca_file.empty()) {
    return InvalidArgument(prefix + "client-cert-auth needs " + prefix +
                           "trusted-ca-file, with the CAs that sign these certificates");
  }
  // Without a CA nobody has to show a certificate, so these flags would keep nobody out.
  const bool restricts =
      !options.crl_file.empty() || !options.allowed_names.empty() || !options.allowed_hosts.empty();
  if (restricts && options.trusted_ca_file.empty()) {
    return InvalidArgument("a revocation list or a list of allowed names needs " + prefix +
                           "trusted-ca-file, with the CAs that sign the certificates");
  }
  return {};
}

}  // namespace

Status SetTls(Config* config) {
  config->client_tls = {
      .certificate_file = FLAGS_cert_file,
      .key_file = FLAGS_key_file,
      .trusted_ca_file = FLAGS_trusted_ca_file,
      .crl_file = FLAGS_client_crl_file,
      .requires_certificate = FLAGS_client_cert_auth || !FLAGS_trusted_ca_file.empty(),
      .allowed_hosts = SplitList(FLAGS_client_cert_allowed_hostname),
      .protocols = {"h2", net::kDirectHttp1, "http/1.1"},
  };
  KEEL_RETURN_IF_ERROR(UseOwnCa(&config->client_tls));
  KEEL_RETURN_IF_ERROR(CheckCertificate(config->client_tls, FLAGS_client_cert_auth, "--"));
  config->client_auto_tls = FLAGS_auto_tls && FLAGS_cert_file.empty();

  config->peer_auto_tls = FLAGS_peer_auto_tls && FLAGS_peer_cert_file.empty();
  config->peer_tls = {
      .certificate_file = FLAGS_peer_cert_file,
      .key_file = FLAGS_peer_key_file,
      .trusted_ca_file = FLAGS_peer_trusted_ca_file,
      .crl_file = FLAGS_peer_crl_file,
      .requires_certificate = FLAGS_peer_client_cert_auth || !FLAGS_peer_trusted_ca_file.empty() ||
                              !FLAGS_ca_dir.empty(),
      .verifies_server = !config->peer_auto_tls,
      .allowed_names = SplitList(FLAGS_peer_cert_allowed_cn),
      .allowed_hosts = SplitList(FLAGS_peer_cert_allowed_hostname),
      .protocols = {"keel-peer"},
  };
  KEEL_RETURN_IF_ERROR(UseOwnCa(&config->peer_tls));
  KEEL_RETURN_IF_ERROR(CheckCertificate(config->peer_tls, FLAGS_peer_client_cert_auth, "--peer-"));
  config->peer_rules = {.checks_hosts = !FLAGS_peer_skip_client_san_verification,
                        .checks_common_name = !config->peer_tls.allowed_names.empty()};
  KEEL_RETURN_IF_ERROR(UseMemberKey(config));
  for (Options* const options : {&config->client_tls, &config->peer_tls}) {
    SetVersionsAndCiphers(options);
  }
  if (!FLAGS_peer_client_cert_file.empty()) {
    config->peer_dial_tls = config->peer_tls;
    config->peer_dial_tls.certificate_file = FLAGS_peer_client_cert_file;
    config->peer_dial_tls.key_file = FLAGS_peer_client_key_file;
    KEEL_RETURN_IF_ERROR(CheckCertificate(config->peer_dial_tls, false, "--peer-client-"));
  }
  config->self_signed_years = static_cast<int64_t>(FLAGS_self_signed_cert_validity);
  return {};
}

}  // namespace keel::server
