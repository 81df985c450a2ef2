#include "server/process/start/start_check.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/crypto/crypt.h"
#include "base/fs/posix_file_system.h"
#include "base/numbers.h"
#include "net/io/system_clock.h"
#include "net/tls/own_certificate.h"
#include "server/backup/s3/address.h"
#include "server/config/free_ports.h"
#include "server/process/start/other_data.h"
#include "server/process/start/takeover.h"

namespace keel::server {

namespace {

Status CheckPermission(const std::string& path, int mode) {
  if (::faccessat(AT_FDCWD, path.c_str(), mode, AT_EACCESS) == 0) return {};
  const int error = errno;
  return ErrnoStatus(error, "user " + std::to_string(::geteuid()) + " cannot use " + path);
}

Result<std::shared_ptr<const net::tls::Context>> LoadTlsFiles(const net::tls::Options& options) {
  KEEL_ASSIGN_OR_RETURN(net::tls::Files files, net::tls::ReadFiles(options));
  return net::tls::Context::Make(options, std::move(files));
}

// A member also starts with a certificate that nobody accepts, but is of no use then.
Status CheckPortCertificates(const Config& config) {
  for (const auto* const options : {&config.client_tls, &config.peer_tls, &config.peer_dial_tls}) {
    if (options->certificate_file.empty()) continue;
    KEEL_ASSIGN_OR_RETURN(const auto context, LoadTlsFiles(*options));
    KEEL_RETURN_IF_ERROR(
        net::tls::CheckOwnCertificate(*context, /*trusts_same_cas=*/options != &config.client_tls));
  }
  return {};
}

Status CheckOtherTlsFiles(const Config& config) {
  if (config.client_auto_tls) KEEL_RETURN_IF_ERROR(net::tls::ReadFiles(config.client_tls).status());
  const bool traces_use_tls =
      config.tracing.has_value() && config.tracing->collector.tls != net::Address::Tls::kOff;
  return traces_use_tls ? LoadTlsFiles(config.tracing->tls).status() : Status();
}

bool UsesPort(const Config& config, uint16_t port) {
  return std::ranges::any_of(ListListenFlags(config), [port](const ListenFlag& flag) {
    return std::ranges::count(*flag.addresses, port, &net::Address::port) > 0;
  });
}

Status CheckListenAddresses(const Config& config, const StartCheckOptions& options) {
  for (const auto& [flag, addresses] : ListListenFlags(config)) {
    for (net::Address address : *addresses) {
      // The running member will free its ports, but the machine must still have the address.
      if (options.running != nullptr && UsesPort(*options.running, address.port)) address.port = 0;
      // Binding a Unix socket would change files.
      const Status usable = address.path.empty()
                                ? net::TcpListener::CheckAddress(options.loop, address)
                                : CheckPermission(DirectoryOf(address.path), W_OK | X_OK);
      KEEL_RETURN_IF_ERROR(usable.WithContext(flag));
    }
  }
  return {};
}

Status CheckLogFile(const std::string& path) {
  if (path.empty() || path == "stdout" || path == "stderr") return {};
  if (std::error_code error; std::filesystem::is_directory(path, error))
    return ErrnoStatus(EISDIR, path);
  Status writable = CheckPermission(path, W_OK);
  if (writable.code() != Code::kNotFound) return writable;
  return CheckPermission(DirectoryOf(path) + "/", W_OK | X_OK);
}

Status CheckLogFiles(const Config& config) {
  for (const std::string& output : config.log_outputs) {
    if (output == "default" || output == "systemd/journal") continue;
    KEEL_RETURN_IF_ERROR(CheckLogFile(output).WithContext("--log-outputs"));
  }
  return CheckLogFile(config.audit_file.path).WithContext("--audit-log-path");
}

// A start does not need the archive to answer.
Status CheckArchiveFlags(const Config& config) {
  PosixFileSystem disk;
  if (!config.archive_key_file.empty()) {
    KEEL_RETURN_IF_ERROR(
        ReadKeyFile(&disk, config.archive_key_file).status().WithContext("--archive-key-file"));
  }
  if (config.archive.empty()) return {};
  const net::SystemClock clock;
  return backup::OpenStore(config.archive, {&disk, &clock, [] { return false; }})
      .status()
      .WithContext("--archive");
}

// Checks a file, or a directory with its contents. A running member may delete files meanwhile.
Status CheckDataFiles(const std::filesystem::directory_entry& entry) {
  std::error_code error;
  const bool is_directory = entry.is_directory(error);
  const Status usable = CheckPermission(entry.path(), R_OK | W_OK | (is_directory ? X_OK : 0));
  if (!usable.ok() || !is_directory) return usable.code() == Code::kNotFound ? Status() : usable;
  for (std::filesystem::directory_iterator each(entry, error), end; !error && each != end;
       each.increment(error)) {
    if (each->path().filename() != "lost+found") KEEL_RETURN_IF_ERROR(CheckDataFiles(*each));
  }
  return {};
}

Status CheckDataPermissions(const Config& config) {
  std::error_code error;
  // A start creates the directory and its missing parents.
  std::filesystem::path existing = std::filesystem::absolute(config.data_dir, error);
  while (existing.has_relative_path() && !std::filesystem::exists(existing, error))
    existing = existing.parent_path();
  KEEL_RETURN_IF_ERROR(CheckPermission(existing / "", W_OK | X_OK));
  for (const char* const name : {"/LOCK", "/vote", "/applying", "/wal", "/kv"}) {
    std::filesystem::directory_entry entry;
    entry.assign(config.data_dir + name, error);
    KEEL_RETURN_IF_ERROR(CheckDataFiles(entry));
  }
  return {};
}

Status CheckMemberFiles(const Config& config, const Config* running) {
  PosixFileSystem disk;
  const Takeover takeover(config, &disk);
  if (running == nullptr && takeover.FindsEtcd()) return takeover.Check();
  if (running == nullptr && takeover.IsUnfinished()) return {};
  KEEL_ASSIGN_OR_RETURN(const auto record, InspectMember(config));
  if (!record.has_value()) {
    const bool has_founded =
        config.has_own_ca() && config.joins && config.initial_members.size() == 1;
    if (running == nullptr)
      return has_founded ? RefuseLostMember(config.name) : RefuseRootPassword(config);
    return FailedPrecondition(config.data_dir +
                              " does not hold the data of the running member: correct --data-dir");
  }
  KEEL_RETURN_IF_ERROR(takeover.CheckNotGivenBack());
  KEEL_RETURN_IF_ERROR(
      node::CheckVersion(record->config, config.program_version.version_max).status());
  // The record of a member that has joined may not have its name yet.
  const node::MemberInfo known{.name = running == nullptr ? "" : running->name};
  KEEL_RETURN_IF_ERROR(CheckMemberName(config, &known));
  const auto membership = node::DecodeConfigEntry(record->config).membership;
  return CheckMemberName(config, membership ? membership->Find(record->member) : nullptr);
}

Status CheckForceFlag(const Config& config, bool is_running) {
  if (!config.repairs.force_new_cluster) return {};
  PosixFileSystem disk;
  KEEL_ASSIGN_OR_RETURN(const bool is_used,
                        node::MemberFiles::ReadForceMark(&disk, config.data_dir));
  if (is_used || !is_running) return {};
  return FailedPrecondition(
      "--force-new-cluster is set, so the next start is refused or leaves the cluster: remove the "
      "flag, unless the majority is lost");
}

bool IsDirectoryLocked(const std::string& data_dir) {
  const int lock = ::open((data_dir + "/LOCK").c_str(), O_RDONLY | O_CLOEXEC);
  if (lock < 0) return false;
  const bool is_locked = ::flock(lock, LOCK_SH | LOCK_NB) != 0;
  ::close(lock);
  return is_locked;
}

// Root can read every file, so its check would say nothing about a service that has its own user.
Status BecomeOwnerOf(const std::string& data_dir) {
  struct stat file{};
  const bool exists =
      ::stat((data_dir + "/VERSION").c_str(), &file) == 0 || ::stat(data_dir.c_str(), &file) == 0;
  if (::geteuid() != 0 || !exists || file.st_uid == 0) return {};
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread looks up users.
  const passwd* const user = ::getpwuid(file.st_uid);
  const gid_t group = user == nullptr ? file.st_gid : user->pw_gid;
  const int grouped =
      user == nullptr ? ::setgroups(0, nullptr) : ::initgroups(user->pw_name, group);
  if (grouped == 0 && ::setgid(group) == 0 && ::setuid(file.st_uid) == 0) return {};
  return ErrnoStatus(errno, "cannot become the owner of " + data_dir);
}

}  // namespace

std::vector<StartProblem> FindStartProblems(const Config& config,
                                            const StartCheckOptions& options) {
  std::vector<StartProblem> problems;
  const auto add = [&problems](const Status& status, const char* public_reason = nullptr) {
    const std::string reason(status.message());
    if (!status.ok())
      problems.push_back({reason, public_reason == nullptr ? reason : public_reason});
  };
  add(CheckPortCertificates(config));
  add(CheckOtherTlsFiles(config));
  add(CheckListenAddresses(config, options));
  add(CheckLogFiles(config));
  add(CheckFileLimit(config));
  add(CheckDataPermissions(config).WithContext("--data-dir"));
  add(CheckMemberFiles(config, options.running),
      "its data directory is damaged or does not match its flags");
  add(CheckForceFlag(config, options.running != nullptr));
  add(options.keys, "its encryption key is missing or wrong");
  add(CheckArchiveFlags(config), "the key or the settings of its archive are missing or wrong");
  return problems;
}

bool RunStartCheck(const Config& config, const ConfigReader& read_config) {
  // The Helm chart reads the cluster's id from this line.
  PosixFileSystem disk;
  const auto record = node::MemberFiles::Inspect(&disk, {.directory = config.data_dir});
  if (record.ok() && record->has_value()) {
    std::printf("%s belongs to cluster %s\n", config.data_dir.c_str(),
                HexNumber((*record)->cluster_id).c_str());
  }
  Status readable = BecomeOwnerOf(config.data_dir);
  if (readable.ok()) readable = read_config().status();
  const net::SystemClock clock;
  net::EventLoop loop(&clock);
  std::vector<StartProblem> problems =
      FindStartProblems(config, {.loop = &loop,
                                 .running = IsDirectoryLocked(config.data_dir) ? &config : nullptr,
                                 .keys = LoadDirectoryKeys(config, nullptr).status()});
  if (!readable.ok()) problems.push_back({.reason = std::string(readable.message())});
  for (const StartProblem& problem : problems)
    std::fprintf(stderr, "keeld: %s\n", problem.reason.c_str());
  std::printf("%s %s start as user %u\n", config.name.c_str(), problems.empty() ? "can" : "cannot",
              ::geteuid());
  return problems.empty();
}

Status CheckDirectoryAccess(const Config& config) {
  struct stat directory{};
  if (::stat(config.data_dir.c_str(), &directory) != 0) return {};
  Status usable = CheckPermission(config.data_dir, R_OK | W_OK | X_OK);
  if (usable.code() != Code::kPermissionDenied || directory.st_uid == ::geteuid()) return usable;
  const std::string owner = directory.st_uid == 0 ? "root" : std::to_string(directory.st_uid);
  return usable.WithMessage(std::string(usable.message()) + ": run keeld as its owner (`user: " +
                            owner + "` in a compose file), or change the owner");
}

Result<std::optional<node::MemberRecord>> InspectMember(const Config& config) {
  PosixFileSystem disk;
  KEEL_ASSIGN_OR_RETURN(std::optional<node::MemberRecord> record,
                        node::MemberFiles::Inspect(
                            &disk, {.directory = config.data_dir, .cluster_token = config.token}));
  if (!record.has_value()) KEEL_RETURN_IF_ERROR(CheckNoOtherData(&disk, config.data_dir));
  return record;
}

Result<encryption::DirectoryOptions> LoadDirectoryKeys(const Config& config,
                                                       const std::function<bool()>& must_stop) {
  PosixFileSystem disk;
  encryption::DirectoryOptions options = {.data_directory = config.data_dir};
  KEEL_ASSIGN_OR_RETURN(options.key, encryption::LoadKey(&disk, config.encryption_key, must_stop));
  Status checked = encryption::CheckKeys(&disk, options);
  // The previous key is loaded only if it is needed, so that it can be destroyed after a rotation
  // while its flag is still set.
  if (checked.code() == Code::kUnauthenticated) {
    KEEL_ASSIGN_OR_RETURN(options.previous_key,
                          encryption::LoadKey(&disk, config.encryption_previous_key, must_stop));
    checked = encryption::CheckKeys(&disk, options);
  }
  if (!checked.ok()) return checked;
  return options;
}

// Two members with one name would confuse people, and so would one member with two names.
Status CheckMemberName(const Config& config, const node::MemberInfo* self) {
  if (self == nullptr || self->name.empty() || self->name == config.name) return {};
  return FailedPrecondition(config.data_dir + " belongs to the member \"" + self->name +
                            "\", not \"" + config.name + "\": correct --name or --data-dir");
}

Status RefuseLostMember(const std::string& name) {
  return FailedPrecondition(
      "the member " + name +
      " has run before, but its data directory is empty: if its disk is lost, run `keelctl token "
      "create` on another member, and here the command that it prints, with --replace " +
      name);
}

// A member that joins or restores gets the users of its cluster or backup.
Status RefuseRootPassword(const Config& config) {
  if (config.root_password_variable.empty() || config.joins || !config.restore_from.empty())
    return {};
  return FailedPrecondition(
      config.root_password_variable +
      " is set, but Keel creates no user from it, so the new cluster would be open to everyone: "
      "remove the variable, start the member where only you can reach it, and run `keelctl user "
      "add root` and `keelctl auth enable`");
}

Status CheckFileLimit(const Config& config) {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  if (limit.rlim_cur >= kFilesMin + kFilesPerThread * CountClientThreads(config.client_threads))
    return {};
  return FailedPrecondition("the process may open only " + std::to_string(limit.rlim_cur) +
                            " files: raise the limit to 65536 (LimitNOFILE, ulimit -Hn)");
}

}  // namespace keel::server
