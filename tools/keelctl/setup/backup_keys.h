// Finds the keys of backups for a command, and changes those of a cluster of `cluster init`.
// docs/design/cluster_setup.md explains them. The calls block the main thread.
#pragma once

#include <string>

#include "api/keel/setup.pb.h"
#include "net/tls/issue.h"
#include "server/backup/restore/member_keys.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

// ---- on this host ----

// Returns the directory of --dir or of the profile, if keelctl has set up a member there, or else
// an empty text.
[[nodiscard]] std::string FindHostDirectory(const CommandContext& context);
// Reads the keys of the member that is set up in this directory, and may be running. An empty
// directory, or a member without data, has none.
[[nodiscard]] Result<restore::MemberKeys> ReadHostKeys(const std::string& directory);

// Returns the keys for reading: those of --key-file, of --recovery-key, or of this host's member,
// in this order. The command must have both flags. An empty --key-file stands for no key.
[[nodiscard]] Result<backup::Keys> KeysOf(const CommandContext& context);

// Returns the keys of a cluster that replaces another one with this CA. `sponsor` vouches for its
// first member, and also for its signer, so that the next replacement ends the same old clusters.
[[nodiscard]] Result<restore::MemberKeys> MakeSuccessorKeys(const api::Ca& ca,
                                                            const std::string& recovery_key,
                                                            const net::tls::KeyPair& sponsor);
// The same without the recovery key, for a host that has the CA. `restored` is the backup's sealed
// CA.
[[nodiscard]] restore::MemberKeys InheritKeys(restore::MemberKeys host,
                                              const std::string& restored);

// ---- in a running cluster ----

// Reads a recovery key, and refuses a file that would be lost with this host's member.
[[nodiscard]] Result<std::string> ReadKeptRecoveryKey(const CommandContext& context,
                                                      const std::string& path);
Status CheckIsOutsideHost(const CommandContext& context, const std::string& path);

// A stolen host has the key of the CA, so it can pose as a member at its address. Therefore these
// functions call only the first endpoint, which on a member's host is that member.

// Returns the sealed CA after a linearizable read. It is empty if the cluster has none yet.
[[nodiscard]] Result<api::SealedCa> FetchSealedCa(Calls& calls);
// Fails unless the key opens it.
Status CheckRecoveryKey(const api::SealedCa& sealed, const std::string& recovery_key);
// Gives the backups a new key, and stores `sealed`, which must have the serial number of the
// cluster's. Returns the id of the key.
[[nodiscard]] Result<uint64_t> SaveWithNewKey(Calls& calls, const api::SealedCa& sealed,
                                              const std::string& recovery_key);
// Does all three steps.
Status ChangeBackupKey(Calls& calls, const std::string& recovery_key);

}  // namespace keel::ctl
