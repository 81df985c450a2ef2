// Implements cert, which creates CAs and certificates for experiments and small clusters.
//
// The peer port has a CA of its own, because a certificate that it accepts gives access to all
// data.
#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "base/fs/read_file.h"
#include "base/text.h"
#include "net/tls/issue.h"
#include "tools/keelctl/cli/command.h"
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

Result<KeyPair> ReadCa(const std::string& path) {
  const Result<std::string> certificate = ReadFile(path + ".pem");
  const Result<std::string> key = ReadFile(path + ".key");
  if (const Status why = certificate.ok() ? key.status() : certificate.status(); !why.ok()) {
    return FailedPrecondition(std::string(why.message()) +
                              ": put this file of the CA back, or make new CAs in another --dir");
  }
  KeyPair ca{.certificate = *certificate, .key = *key};
  // A CA that cannot sign must be found before any certificate is replaced.
  const auto sample = net::tls::IssueCertificate({.common_name = "sample"}, &ca);
  if (!sample.ok()) return sample.status().WithContext(path + ".pem and " + path + ".key");
  return ca;
}

bool IsMissing(const std::string& path) {
  return ReadFile(path).status().code() == Code::kNotFound;
}

// Reads the CA of an earlier run, or creates one.
Result<KeyPair> OpenCa(const std::string& path, const net::tls::IssueOptions& options) {
  // Never replace a CA, because others may trust it.
  if (!IsMissing(path + ".pem") || !IsMissing(path + ".key")) return ReadCa(path);
  KEEL_ASSIGN_OR_RETURN(KeyPair ca, net::tls::IssueCertificate(options));
  KEEL_RETURN_IF_ERROR(Save(path, ca));
  return ca;
}

Status IssueForMembers(const std::string& directory, const std::vector<std::string>& hosts,
                       int64_t valid_s) {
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
  return Save(directory + "/server", server);
}

Status IssueForClient(const std::string& directory, const std::string& client, int64_t valid_s) {
  KEEL_ASSIGN_OR_RETURN(const KeyPair ca, ReadCa(directory + "/ca"));
  KEEL_ASSIGN_OR_RETURN(const KeyPair user, net::tls::IssueCertificate(
                                                {.common_name = client, .valid_s = valid_s}, &ca));
  return Save(directory + "/" + client, user);
}

ExitCode RunCert(CommandContext& context) {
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
    return context.Fail(
        ExitCode::kBadArguments,
        "--client " + Quote(client) + " is not a valid name for a client and its files");
  }
  // Running members reload their files, and certificates for localhost would lock out all clients.
  const bool includes_members = flags.IsSet("hosts") || (IsMissing(directory + "/server.pem") &&
                                                         IsMissing(directory + "/peer.pem"));
  const int64_t valid_s = days * kSecondsPerDay;
  Status issued = includes_members ? IssueForMembers(directory, hosts, valid_s) : Status();
  if (issued.ok()) issued = IssueForClient(directory, client, valid_s);
  if (!issued.ok()) return context.Fail(ExitCode::kError, issued.message());
  const std::string period = "for " + std::to_string(days) + " days:\n  ";
  if (includes_members) {
    context.Out("Valid for " + Join(hosts, ", ") + ", " + period + directory +
                "/ca.pem, server.pem, server.key: for the client port of every member\n  " +
                directory +
                "/peer-ca.pem, peer.pem, peer.key: for the peer port of every member\n  ");
  } else {
    context.Out("server.pem and peer.pem are unchanged; --hosts replaces them.\nValid " + period);
  }
  context.Out(directory + "/ca.pem, " + client + ".pem, " + client + ".key: for the client " +
              client +
              "\nKeep ca.key and peer-ca.key, which sign more of them, away from the servers.\n");
  return ExitCode::kSuccess;
}

constexpr Flag kCertFlags[] = {
    {"hosts", 0, FlagKind::kList, "", "names and IP addresses of the servers, beside localhost"},
    {"dir", 0, FlagKind::kText, "certs", "the directory of the files"},
    {"client", 0, FlagKind::kText, "client", "name in the client's certificate, and of its files"},
    {"days", 0, FlagKind::kInteger, "365", "days for which the certificates are valid"},
};
constexpr std::string_view kCertDetails =
    "Writes ca.pem, server.pem and client.pem for the client port, and peer-ca.pem and peer.pem\n"
    "for the peer port, each with its key. A later run keeps the CAs, and writes the certificate\n"
    "of --client. It replaces server.pem and peer.pem only if you give --hosts, which must then\n"
    "list all hosts. Members and clients notice new files without a restart.\n";

const Registration kCertCommand(heading::kAuth, 10,
                                {{"cert", "[options]", "Creates CAs and certificates for TLS",
                                  RunCert, kCertDetails, kCertFlags}});

}  // namespace
}  // namespace keel::ctl
