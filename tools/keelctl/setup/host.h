// The files and the service of the member on this host, for `cluster init` and its siblings.
//
// The files are in /etc/keel and /var/lib/keel/data, or all in --dir. keeld.flags is written last,
// so a host that has it belongs to a cluster. These flags never let keeld found a cluster: with an
// empty data directory, it can only take a place that a join has made for it.
//
// An open Host keeps other commands away from the files. It belongs to the main thread.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/keel/setup.pb.h"
#include "base/fs/file_owner.h"
#include "server/backup/restore/restore.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/setup/host_keys.h"
#include "tools/keelctl/setup/keeld_flags.h"
#include "tools/keelctl/setup/keeld_service.h"
#include "tools/keelctl/setup/local_member.h"
#include "tools/keelctl/setup/restore_note.h"

namespace keel::ctl {

// These flags describe the member on this host.
inline constexpr Flag kHostDirFlag = {"dir", 0, FlagKind::kText, "",
                                      "keep all files here, and run keeld without root or systemd"};
inline constexpr Flag kHostListenFlag = {
    "listen", 0, FlagKind::kText, "",
    "the IP address to listen on, if it differs from the member's address"};
inline constexpr Flag kHostTimeoutFlag = {"timeout", 0, FlagKind::kDuration, "10m",
                                          "how long to wait until the member serves"};
inline constexpr Flag kHostFlags[] = {
    {"address", 0, FlagKind::kText, "",
     "the HOST[:PORT] at which others reach this member (default port: 2379)"},
    {"name", 0, FlagKind::kText, "",
     "the member's name (default: the host name, or the name of --dir)"},
    kHostDirFlag,
    {"peer-port", 0, FlagKind::kInteger, "0",
     "the port for traffic between members (default: the client port + 1)"},
    kHostListenFlag,
    kHostTimeoutFlag,
};

inline constexpr Flag kCertValidityFlag = {
    "cert-validity", 0, FlagKind::kDuration, "90d",
    "the lifetime of the members' certificates; they are renewed after a third of it"};

class Host {
 public:
  // Finishes the change of the files that an earlier command has committed.
  [[nodiscard]] static Result<std::unique_ptr<Host>> Open(const CommandContext& context);
  // Only the constant methods may be used then.
  [[nodiscard]] static Result<std::unique_ptr<Host>> OpenToRead(const CommandContext& context);
  ~Host();
  Host(const Host&) = delete;
  Host& operator=(const Host&) = delete;

  [[nodiscard]] std::string PathOf(const std::string& name) const {
    return directory_ + "/" + name;
  }
  [[nodiscard]] const std::string& data_dir() const { return data_dir_; }
  // Returns the user of keeld. That user could replace the data directory, but not its parent.
  [[nodiscard]] FileOwner DataOwner() const {
    return uses_systemd_ ? FileOwner::Of("/var/lib/keel") : FileOwner();
  }
  [[nodiscard]] const LocalMember& member() const { return member_; }
  [[nodiscard]] bool is_set_up() const { return !FlagValue("ca-dir").empty(); }
  [[nodiscard]] bool HasData() const;
  [[nodiscard]] RestoreNote ReadRestoreNote() const {
    return RestoreNote::Read(directory_, data_dir_);
  }
  Status WriteRestoreNote(const RestoreNote& note) const { return note.Write(directory_); }
  // Returns keeld's key for encryption at rest, or an empty text.
  [[nodiscard]] Result<std::string> LoadEncryptionKey() const;
  // Returns whether keeld will get a flag that begins like this.
  [[nodiscard]] bool HasFlag(std::string_view start) const { return flags_.Has(start); }
  // Returns the value of a flag that keeld will get, or an empty text.
  [[nodiscard]] std::string FlagValue(const std::string& name) const { return flags_.Value(name); }
  // Returns the client URLs of the members that this host knew when it was set up.
  [[nodiscard]] std::vector<std::string> ReadFormerEndpoints() const;

  // Sets member() from the command line and from earlier runs. Without an address there, it takes
  // the one from which this host reaches `cluster`, which may be null. Unless the host has data,
  // this also stops keeld, and checks that a new one could start.
  Status ChooseMember(const net::Address* cluster);
  // The same for a member that will replace the one on this host, so it always stops keeld.
  Status ChooseNewMember();
  // Stops keeld, and moves its data away. Returns the folder that has it then.
  [[nodiscard]] Result<std::string> SetDataAside();

  [[nodiscard]] HostKeys keys() const { return {directory_, uses_systemd_ ? 0640U : 0600U}; }
  // Asks a voter for a new certificate of this read replica. Requires that Start() has succeeded.
  Status RenewCertificate();
  struct Cluster {
    HostKeys::Contents keys;
    std::string token;
    int64_t cert_validity_s = 0;
    std::vector<std::string> peers = {};      // the other members, as NAME=URL
    std::vector<std::string> endpoints = {};  // their client URLs
    RestoreNote restore = {};
  };
  // Chooses the token and the member's key of a new cluster. Returns the options that make its
  // data.
  [[nodiscard]] Result<restore::RestoreOptions> BeginCluster(Cluster* cluster) const;
  // Writes all files into the folder next/. Commit() keeps a copy of the old ones in before-TIME/,
  // and puts the new ones in their place. So does a later Open() if their data exists by then.
  Status Stage(const Cluster& cluster);
  Status Commit();

  // Sets flags of a host that is set up, for the next start. An empty value removes its flag.
  Status ReplaceFlags(const std::map<std::string, std::string>& values);
  // Lets keelctl on this host use this member and these others, until keeld has listed the members.
  Status WriteProfile(std::vector<std::string> endpoints, const std::string& folder = "") const;
  // Gives the member a new host with the same ports, for the next start.
  Status MoveTo(const std::string& host);

  // A member serves when it has caught up, and votes unless it is a read replica.
  enum class Until : uint8_t { kItAnswers, kItServes };
  // Starts keeld, and waits.
  Status Start(Until until = Until::kItServes);
  Status Stop() { return service_->Stop(); }
  [[nodiscard]] bool IsMeantToRun() { return is_set_up() && service_->IsMeantToRun(); }
  // Starts keeld after a failed command, and does not wait.
  Status StartAgain() { return service_->Start(); }
  // Calls this member as root. Requires that Start() has succeeded.
  [[nodiscard]] Calls& calls() const { return *calls_; }
  // Returns the lines that say how to use the member.
  [[nodiscard]] std::string DescribeUse() const;

 private:
  explicit Host(const CommandContext& context) : context_(context) {}

  Status Prepare();
  Status ReadFlags();
  [[nodiscard]] std::string FormatFlags(const Cluster& cluster) const;
  Status CheckUnchanged(const LocalMember& before) const;
  Status ReadCommandLine(const net::Address* cluster);
  Status CheckOperatorsFlags();
  [[nodiscard]] bool IsStagedForData() const;
  Status CheckServes(Until until);
  [[nodiscard]] std::string ExplainFailure() const;

  const CommandContext& context_;
  const bool uses_systemd_ = !context_.flags().IsSet("dir");
  std::string directory_ = "/etc/keel";
  std::string data_dir_ = "/var/lib/keel/data";
  std::string keeld_;
  int lock_ = -1;
  KeeldFlags flags_;
  LocalMember member_;
  std::unique_ptr<KeeldService> service_;
  std::unique_ptr<Calls> calls_;
};

// Returns options with the command's timeouts, and without the credentials of any profile.
[[nodiscard]] CallsOptions OptionsAt(const CommandContext& context, const std::string& url,
                                     keel::TlsOptions tls);
// Anybody on the network may have sent the reply.
[[nodiscard]] Result<api::GetCaResponse> FetchUnverifiedCa(const CommandContext& context,
                                                           const std::string& url);

}  // namespace keel::ctl
