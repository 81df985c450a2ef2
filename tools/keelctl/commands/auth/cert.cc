// Implements cert, which creates CAs and certificates for trials and small clusters.
//
// The peer port has a CA of its own, because a certificate that it accepts gives access to all
// data.
#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "base/text.h"
#include "net/tls/issue.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

namespace {

using net::tls::KeyPair;

constexpr int64_t kSecondsPerDay = 86'400;
// A CA is valid ten times as long as its certificates.
constexpr int64_t kCaFactor = 10;

Status Save(const std::string& path, const KeyPair& pair) {
  KEEL_RETURN_IF_ERROR(WriteFile(path + ".key", pair.key));
  return WriteFile(path + ".pem", pair.certificate);
}

// Reads the CA of an earlier run, or creates one.
Result<KeyPair> OpenCa(const std::string& path, const net::tls::IssueOptions& options) {
  const Result<std::string> certificate = ReadFile(path + ".pem");
  const Result<std::string> key = ReadFile(path + ".key");
  if (certificate.ok() && key.ok()) return KeyPair{.certificate = *certificate, .key = *key};
  // Never replace a CA, because others may trust it.
  for (const Result<std::string>* const file : {&certificate, &key}) {
    if (file->ok() || file->status().code() != Code::kNotFound) {
      return FailedPrecondition(path + ".pem and " + path +
                                ".key belong together, and one of them is missing");
    }
  }
  KEEL_ASSIGN_OR_RETURN(KeyPair ca, net::tls::IssueCertificate(options));
  KEEL_RETURN_IF_ERROR(Save(path, ca));
  return ca;
}

Status Issue(const std::string& directory, const std::string& client,
             const std::vector<std::string>& hosts, int64_t valid_s) {
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  if (error) return FailedPrecondition("cannot make " + directory + ": " + error.message());
  net::tls::IssueOptions ca_options = {
      .common_name = "keel CA", .is_ca = true, .valid_s = kCaFactor * valid_s};
  KEEL_ASSIGN_OR_RETURN(const KeyPair ca, OpenCa(directory + "/ca", ca_options));
  ca_options.common_name = "keel peer CA";
  KEEL_ASSIGN_OR_RETURN(const KeyPair peer_ca, OpenCa(directory + "/peer-ca", ca_options));
  KEEL_ASSIGN_OR_RETURN(
      const KeyPair peer,
      net::tls::IssueCertificate({.common_name = "keel peer", .hosts = hosts, .valid_s = valid_s},
                                 &peer_ca));
  KEEL_RETURN_IF_ERROR(Save(directory + "/peer", peer));
  KEEL_ASSIGN_OR_RETURN(
      const KeyPair server,
      net::tls::IssueCertificate({.common_name = "keel server", .hosts = hosts, .valid_s = valid_s},
                                 &ca));
  KEEL_RETURN_IF_ERROR(Save(directory + "/server", server));
  KEEL_ASSIGN_OR_RETURN(const KeyPair user, net::tls::IssueCertificate(
                                                {.common_name = client, .valid_s = valid_s}, &ca));
  return Save(directory + "/" + client, user);
}

}  // namespace

ExitCode RunCert(Context& context) {
  const FlagValues& flags = context.flags();
  std::vector<std::string> hosts = {"localhost", "127.0.0.1", "::1"};
  for (const std::string& host : flags.List("hosts")) {
    if (std::find(hosts.begin(), hosts.end(), host) == hosts.end()) hosts.push_back(host);
  }
  const std::string& client = flags.Text("client");
  const std::string& directory = flags.Text("dir");
  const int64_t days = flags.Integer("days");
  if (days < 1 || days > 36'500) {
    return context.Fail(ExitCode::kBadArguments, "--days is from 1 to 36500");
  }
  if (client.empty() || client == "ca" || client == "server" || client == "peer-ca" ||
      client == "peer" || client.find('/') != std::string::npos) {
    return context.Fail(ExitCode::kBadArguments,
                        "--client " + Quote(client) + " is no name for a client and its files");
  }
  const Status issued = Issue(directory, client, hosts, days * kSecondsPerDay);
  if (!issued.ok()) return context.Fail(ExitCode::kError, issued.message());
  context.Out(
      "Valid for " + Join(hosts, ", ") + ", for " + std::to_string(days) + " days:\n  " +
      directory + "/ca.pem, server.pem, server.key: for the client port of every member\n  " +
      directory + "/peer-ca.pem, peer.pem, peer.key: for the peer port of every member\n  " +
      directory + "/ca.pem, " + client + ".pem, " + client + ".key: for the client " + client +
      "\nKeep ca.key and peer-ca.key, which sign more of them, away from the servers.\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
