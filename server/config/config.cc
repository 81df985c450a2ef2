#include "server/config/config.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/result.h"
#include "net/io/url.h"
#include "server/backup/s3/address.h"

namespace keel::server {

namespace {

bool IsLoopback(const net::Address& address) {
  const std::string& host = address.host;
  return !address.path.empty() || host == "localhost" || host == "::1" || host.starts_with("127.");
}

Status InvalidFlag(std::string_view flag, const Status& reason) {
  return InvalidArgument(std::string(flag) + ": " + std::string(reason.message()));
}

// The rules for the listen URLs of a port.
struct PortRules {
  bool has_certificate = false;
  std::string_view certificate_flags;
  bool allows_plain_text = false;  // beyond loopback
};

Result<std::vector<net::Address>> ParseListenUrls(std::string_view flag,
                                                  const std::vector<std::string>& urls,
                                                  const PortRules& rules) {
  std::vector<net::Address> addresses;
  for (const std::string& url : urls) {
    Result<net::Address> address = net::ParseUrl(url, {.allows_port_zero = true});
    if (!address.ok()) return InvalidFlag(flag, address.status());
    const bool has_tls = address->tls != net::Address::Tls::kOff;
    if (has_tls && !rules.has_certificate) {
      return InvalidArgument(std::string(flag) + ": " + url + " needs a certificate: set " +
                             std::string(rules.certificate_flags));
    }
    if (!has_tls && !IsLoopback(*address) && !rules.allows_plain_text) {
      return InvalidArgument(std::string(flag) + ": " + url +
                             " is beyond loopback and has no TLS, so everybody who reaches the "
                             "port could read and write everything: use https://, listen on "
                             "127.0.0.1, or add --insecure or the variable KEEL_INSECURE=true");
    }
    if (address->host == "localhost") address->host = "127.0.0.1";
    addresses.push_back(std::move(*address));
  }
  return addresses;
}

// Advertises the listen URLs if the user gave no URLs to advertise. Port 0 is allowed only if both
// lists are equal, because FreePorts then replaces it in both. An address such as 0.0.0.0 gets
// only a note: many containers of etcd advertise it, and a single member rarely needs these URLs.
Status CompleteAdvertisedUrls(std::string_view flag, const std::vector<std::string>& listen,
                              std::vector<std::string>* urls, std::vector<std::string>* notes) {
  if (urls->empty()) *urls = listen;
  for (const std::string& url : *urls) {
    const Result<net::Address> address = net::ParseUrl(url, {.allows_port_zero = *urls == listen});
    if (!address.ok()) return InvalidFlag(flag, address.status());
    if (address->host == "0.0.0.0" || address->host == "::") {
      notes->push_back(std::string(flag) + ": others cannot reach " + url +
                       ": name an address of this machine");
    }
  }
  return {};
}

// Returns the addresses normalised and sorted, so that two lists can be compared.
std::vector<std::string> NormalizeUrls(const std::vector<std::string>& urls) {
  std::vector<std::string> addresses;
  for (const std::string& url : urls) {
    Result<net::Address> address = net::ParseUrl(url);
    if (address.ok() && address->host == "localhost") address->host = "127.0.0.1";
    const bool has_tls = address.ok() && address->tls != net::Address::Tls::kOff;
    addresses.push_back(address.ok() ? (has_tls ? "TLS " : "") + address->ToString() : url);
  }
  std::sort(addresses.begin(), addresses.end());
  return addresses;
}

std::vector<std::string> HostsOf(const std::vector<std::string>& urls) {
  std::vector<std::string> hosts = {"localhost", "127.0.0.1", "::1"};
  for (const std::string& url : urls) {
    const Result<net::Address> address = net::ParseUrl(url, {.allows_port_zero = true});
    if (!address.ok() || address->host.empty()) continue;
    const bool is_listed = std::find(hosts.begin(), hosts.end(), address->host) != hosts.end();
    if (!is_listed) hosts.push_back(address->host);
  }
  return hosts;
}

bool HasTls(const std::vector<net::Address>& addresses) {
  return std::any_of(addresses.begin(), addresses.end(), [](const net::Address& address) {
    return address.tls != net::Address::Tls::kOff;
  });
}

// Adds notes for the log about TLS flags that are partly or wholly unused. As in etcd, these are
// not errors.
void NoteUnusedTls(Config* config) {
  const bool clients_have_tls = HasTls(config->client_addresses) ||
                                HasTls(config->http_addresses) || HasTls(config->metrics_addresses);
  if (!config->client_tls.certificate_file.empty() && !clients_have_tls) {
    config->notes.emplace_back(
        "--cert-file has no effect, since --listen-client-urls has no https:// URL");
  }
  if (!config->peer_tls.certificate_file.empty() && !HasTls(config->peer_addresses)) {
    config->notes.emplace_back(
        "--peer-cert-file is only used to connect to members with https:// URLs, since "
        "--listen-peer-urls has none");
  }
  if (HasTls(config->peer_addresses) && !config->peer_tls.requires_certificate) {
    config->notes.emplace_back(
        "whoever reaches the peer port can act as a member: set --peer-client-cert-auth and "
        "--peer-trusted-ca-file");
  }
}

// Returns the Base64 text of each certificate in a PEM file. The TLS contexts report invalid files.
std::set<std::string> ReadPemCertificates(const std::string& path) {
  std::set<std::string> certificates;
  std::ifstream file(path);
  std::string body;
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with("-----END CERTIFICATE-----")) certificates.insert(body);
    if (line.starts_with("-----")) {
      body.clear();
    } else {
      body += line.substr(0, line.find_last_not_of(" \t\r") + 1);
    }
  }
  return certificates;
}

// This is not an error, because etcd accepts such flags and kubeadm writes them.
void NoteSharedCa(Config* config) {
  const net::tls::Options& peer = config->peer_tls;
  const bool has_allowed_names = !peer.allowed_names.empty() || !peer.allowed_hosts.empty();
  if (has_allowed_names || config->has_own_ca() || !HasTls(config->peer_addresses)) return;
  const std::set<std::string> client_cas = ReadPemCertificates(config->client_tls.trusted_ca_file);
  const auto signs_clients = [&client_cas](const std::string& ca) {
    return client_cas.contains(ca);
  };
  if (std::ranges::none_of(ReadPemCertificates(peer.trusted_ca_file), signs_clients)) return;
  config->peer_trusts_clients = true;
  config->notes.emplace_back(
      "--trusted-ca-file and --peer-trusted-ca-file contain the same CA, so a client's certificate "
      "may open the peer port, which gives access to all data: give the peer port a CA of its own, "
      "or set --peer-cert-allowed-cn or --peer-cert-allowed-hostname");
}

// A flag could switch on backups that nobody can decrypt after a disaster, or that are plain by
// mistake.
Status RefuseArchiveFlags(const Config& config) {
  if (!config.has_own_ca() || (config.archive.empty() && config.archive_key_file.empty()))
    return {};
  return InvalidArgument(
      std::string(config.archive.empty() ? "--archive-key-file" : "--archive") +
      " is not for a cluster of `keelctl cluster init`, whose backups need only its recovery key: "
      "remove the flag, and run `keelctl settings set archive ADDRESS --recovery-key FILE`");
}

// Without --data-dir, etcd and its images keep their data in other places than keeld does. A member
// that replaces such an etcd must not start empty beside that data.
Status ChooseDataDirectory(Config* config) {
  config->data_dir = config->name + ".keel";
  if (::access(config->data_dir.c_str(), F_OK) == 0) return {};
  const std::string old = config->name + ".etcd";
  // Only this one is where etcd itself would look.
  if (config->takes_over && ::access(old.c_str(), F_OK) == 0) {
    config->data_dir = old;
    return {};
  }
  for (const std::string& path :
       {old, "/" + old, "/var/lib/etcd/" + old, std::string("/bitnami/etcd/data"),
        std::string("/bitnami/etcd")}) {
    if (::access(path.c_str(), F_OK) != 0) continue;
    return InvalidArgument("--data-dir is not set, and " + path +
                           " may hold etcd's data: set it, or ETCD_DATA_DIR, to the directory that "
                           "etcd has used (docs/guides/replace_etcd.md)");
  }
  return {};
}

// Takes the members from `initial_cluster`, which must contain this member.
Status FillMembers(std::string_view initial_cluster, Config* config) {
  const std::vector<std::string>& own_urls = config->initial_advertise_peer_urls;
  if (initial_cluster.empty() && config->joins) {
    return InvalidArgument(
        "--initial-cluster-state existing needs --initial-cluster, with every member and this "
        "one: etcdctl member add prints it");
  }
  config->initial_members = {{.name = config->name, .peer_urls = own_urls}};
  if (!initial_cluster.empty()) {
    KEEL_ASSIGN_OR_RETURN(config->initial_members, node::ParseInitialCluster(initial_cluster));
    for (const node::MemberInfo& member : config->initial_members) {
      for (const std::string& url : member.peer_urls) {
        KEEL_RETURN_IF_ERROR(net::ParseUrl(url).status().WithContext("--initial-cluster"));
      }
    }
  }
  for (node::MemberInfo& member : config->initial_members) {
    if (member.name != config->name) continue;
    if (NormalizeUrls(member.peer_urls) != NormalizeUrls(own_urls)) {
      return InvalidArgument("--initial-cluster has " + member.peer_urls[0] + " for " +
                             config->name + ", but --initial-advertise-peer-urls has " +
                             own_urls[0] + ": they must be the same");
    }
    member.client_urls = config->advertise_client_urls;
    return {};
  }
  return InvalidArgument("--initial-cluster does not name this member, \"" + config->name +
                         "\": correct --name or --initial-cluster");
}

}  // namespace

bool HasPublicPeerPort(const Config& config) {
  return !std::ranges::all_of(config.peer_addresses, IsLoopback);
}

std::vector<std::string> ListOpenDoors(const Config& config, bool has_logins) {
  std::set<std::string> doors;
  for (const auto* const addresses : {&config.client_addresses, &config.http_addresses}) {
    for (const net::Address& address : *addresses) {
      if (IsLoopback(address)) continue;
      if (address.tls == net::Address::Tls::kOff) doors.insert("client-no-tls");
      if (!has_logins) doors.insert("no-logins");
    }
  }
  for (const net::Address& address : config.peer_addresses) {
    if (IsLoopback(address)) continue;
    if (address.tls == net::Address::Tls::kOff) {
      doors.insert("peer-no-tls");
    } else if (!config.peer_tls.requires_certificate) {
      doors.insert("peer-no-auth");
    } else if (config.peer_trusts_clients) {
      doors.insert("peer-shared-ca");
    }
  }
  return {doors.begin(), doors.end()};
}

std::vector<net::Address> MergeTls(const std::vector<net::Address>& addresses) {
  std::vector<net::Address> merged;
  for (const net::Address& address : addresses) {
    const auto other = std::find_if(merged.begin(), merged.end(), [&](net::Address each) {
      each.tls = address.tls;
      return each == address;
    });
    if (other == merged.end()) {
      merged.push_back(address);
    } else if (other->tls != address.tls) {
      other->tls = net::Address::Tls::kOptional;
    }
  }
  return merged;
}

Status CompleteConfig(std::string_view initial_cluster, Config* config) {
  KEEL_RETURN_IF_ERROR(RefuseArchiveFlags(*config));
  if (config->data_dir.empty()) KEEL_RETURN_IF_ERROR(ChooseDataDirectory(config));
  KEEL_RETURN_IF_ERROR(
      backup::CheckArchiveIsOutside(config->archive, config->data_dir).WithContext("--archive"));
  const PortRules client_rules = {
      .has_certificate = !config->client_tls.certificate_file.empty() || config->client_auto_tls,
      .certificate_flags = "--cert-file and --key-file, or --auto-tls",
      .allows_plain_text = config->insecure};
  const PortRules peer_rules = {
      .has_certificate = !config->peer_tls.certificate_file.empty() || config->peer_auto_tls,
      .certificate_flags = "--peer-cert-file and --peer-key-file, or --peer-auto-tls",
      .allows_plain_text = config->insecure};
  // The metrics pages show no keys or values, so they do not need TLS.
  PortRules metrics_rules = client_rules;
  metrics_rules.allows_plain_text = true;
  KEEL_ASSIGN_OR_RETURN(
      config->client_addresses,
      ParseListenUrls("--listen-client-urls", config->listen_client_urls, client_rules));
  KEEL_ASSIGN_OR_RETURN(
      config->http_addresses,
      ParseListenUrls("--listen-client-http-urls", config->listen_client_http_urls, client_rules));
  KEEL_ASSIGN_OR_RETURN(
      config->peer_addresses,
      ParseListenUrls("--listen-peer-urls", config->listen_peer_urls, peer_rules));
  KEEL_ASSIGN_OR_RETURN(
      config->metrics_addresses,
      ParseListenUrls("--listen-metrics-urls", config->listen_metrics_urls, metrics_rules));
  NoteUnusedTls(config);
  NoteSharedCa(config);
  KEEL_RETURN_IF_ERROR(CompleteAdvertisedUrls("--advertise-client-urls", config->listen_client_urls,
                                              &config->advertise_client_urls, &config->notes));
  KEEL_RETURN_IF_ERROR(
      CompleteAdvertisedUrls("--initial-advertise-peer-urls", config->listen_peer_urls,
                             &config->initial_advertise_peer_urls, &config->notes));
  config->client_tls.issued_hosts = HostsOf(config->advertise_client_urls);
  config->peer_tls.issued_hosts = HostsOf(config->initial_advertise_peer_urls);
  config->initial_cluster_status = FillMembers(initial_cluster, config);
  return {};
}

}  // namespace keel::server
