#include "tools/keelctl/setup/backup_keys.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/fs/posix_file_system.h"
#include "base/fs/read_file.h"
#include "server/storage/encryption/master_key.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/setup/keeld_flags.h"

namespace keel::ctl {
namespace {

std::string ReadKeeldFlag(const std::string& directory, const std::string& name) {
  KeeldFlags flags;
  if (!directory.empty()) flags.SetFile(ReadFile(directory + "/keeld.flags").value_or(""));
  return flags.Value(name);
}

bool LiesBelow(const std::string& path, const std::string& directory) {
  const auto resolve = [](const std::string& given) {
    std::error_code error;
    return std::filesystem::weakly_canonical(std::filesystem::absolute(given, error), error)
        .string();
  };
  return !directory.empty() && resolve(path).starts_with(resolve(directory) + "/");
}

}  // namespace

// ---- on this host ----

std::string FindHostDirectory(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  for (const std::string& directory :
       {flags.Find("dir") == nullptr ? "" : flags.Text("dir"),
        DirectoryOf(FindProfile(context.environment())), std::string("/etc/keel")}) {
    if (!ReadKeeldFlag(directory, "ca-dir").empty()) return directory;
  }
  return "";
}

Result<restore::MemberKeys> ReadHostKeys(const std::string& directory) {
  PosixFileSystem disk;
  const std::string data_dir = ReadKeeldFlag(directory, "data-dir");
  if (data_dir.empty() || !disk.List(data_dir).ok()) return restore::MemberKeys();
  KEEL_ASSIGN_OR_RETURN(
      const std::string master_key,
      encryption::LoadKey(&disk,
                          {.file = ReadKeeldFlag(directory, "encryption-key-file"),
                           .command = ReadKeeldFlag(directory, "encryption-key-command")},
                          interrupt::StopRequested));
  return restore::ReadMemberKeys({&disk, data_dir, master_key});
}

Result<backup::Keys> KeysOf(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  PosixFileSystem disk;
  if (flags.IsSet("key-file")) return backup::Keys::ReadKeyFile(&disk, flags.Text("key-file"));
  if (flags.IsSet("recovery-key")) {
    KEEL_ASSIGN_OR_RETURN(const std::string key, ReadRecoveryKey(flags.Text("recovery-key")));
    return backup::Keys::OfRecoveryKey(key);
  }
  const Result<restore::MemberKeys> host = ReadHostKeys(FindHostDirectory(context));
  if (host.ok()) return host->keys;
  // The backup may need none of them.
  context.terminal().Note("warning: this host's keys of the backups cannot be read: " +
                          std::string(host.status().message()));
  return backup::Keys();
}

// The new key also locks out the old hosts, and the new seal has a new signer.
Result<restore::MemberKeys> MakeSuccessorKeys(const api::Ca& ca, const std::string& recovery_key,
                                              const net::tls::KeyPair& sponsor) {
  KEEL_ASSIGN_OR_RETURN(api::SealedCa sealed, SealCa(ca, recovery_key, &sponsor));
  KEEL_ASSIGN_OR_RETURN(const backup::Key key, backup::DeriveNewKey(recovery_key));
  api::SealedCa::KeyName* const name = sealed.add_backup_keys();
  name->set_id(key.id);
  name->set_check(key.name().check);
  restore::MemberKeys successor{.sealed_ca = sealed.SerializeAsString()};
  successor.keys.Add(key);
  return successor;
}

// The backup may be from before a lock-out. It wins only if it has come after the host's newest
// key.
restore::MemberKeys InheritKeys(restore::MemberKeys host, const std::string& restored) {
  const api::SealedCa own = ParseSealedCa(host.sealed_ca);
  const api::SealedCa other = ParseSealedCa(restored);
  if (own.backup_keys().empty() ||
      std::ranges::count(other.backup_keys(), own.backup_keys().rbegin()->id(),
                         &api::SealedCa::KeyName::id) > 0) {
    host.sealed_ca = restored;
  }
  return host;
}

// ---- in a running cluster ----

Status CheckIsOutsideHost(const CommandContext& context, const std::string& path) {
  const std::string host = FindHostDirectory(context);
  for (const std::string& directory :
       {std::string("/etc/keel"), host, ReadKeeldFlag(host, "data-dir")}) {
    if (!LiesBelow(path, directory)) continue;
    return FailedPrecondition(path + " is in " + directory +
                              ", so the recovery key would be lost or stolen with this host: keep "
                              "it in a safe place away from the members, and give that path");
  }
  return {};
}

Result<std::string> ReadKeptRecoveryKey(const CommandContext& context, const std::string& path) {
  KEEL_RETURN_IF_ERROR(CheckIsOutsideHost(context, path));
  return ReadRecoveryKey(path);
}

Result<api::SealedCa> FetchSealedCa(Calls& calls) {
  const std::string& endpoint = calls.options().endpoints.front();
  pb::MemberListRequest read;
  read.set_linearizable(true);
  KEEL_RETURN_IF_ERROR(
      calls.At<pb::MemberListResponse>(endpoint, method::kMemberList, read, {.is_idempotent = true})
          .status());
  KEEL_ASSIGN_OR_RETURN(const auto reply, calls.At<api::GetCaResponse>(endpoint, method::kGetCa,
                                                                       api::GetCaRequest()));
  return ParseSealedCa(reply.sealed_ca());
}

Status CheckRecoveryKey(const api::SealedCa& sealed, const std::string& recovery_key) {
  if (UnsealCa(sealed.SerializeAsString(), recovery_key).ok()) return {};
  return FailedPrecondition(
      "this is not the cluster's recovery key, so the keys of the backups stay as they are: give "
      "the right one. If it is lost, or somebody else has replaced it, run `keelctl cluster "
      "new-recovery-key FILE` on a voter's host");
}

Result<uint64_t> SaveWithNewKey(Calls& calls, const api::SealedCa& sealed,
                                const std::string& recovery_key) {
  KEEL_ASSIGN_OR_RETURN(const backup::Key key, backup::DeriveNewKey(recovery_key));
  api::SaveCaRequest request;
  *request.mutable_sealed() = sealed;
  request.set_backup_key_id(key.id);
  request.set_backup_key(key.bytes);
  KEEL_RETURN_IF_ERROR(calls
                           .At<api::SaveCaResponse>(calls.options().endpoints.front(),
                                                    method::kSaveCa, request,
                                                    {.is_idempotent = true})
                           .status());
  return key.id;
}

Status ChangeBackupKey(Calls& calls, const std::string& recovery_key) {
  KEEL_ASSIGN_OR_RETURN(const api::SealedCa sealed, FetchSealedCa(calls));
  KEEL_RETURN_IF_ERROR(CheckRecoveryKey(sealed, recovery_key));
  return SaveWithNewKey(calls, sealed, recovery_key).status();
}

}  // namespace keel::ctl
