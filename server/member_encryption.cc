// The part of Member that loads the master key and switches on the encryption of its files.

#include <chrono>
#include <utility>

#include "encryption/master_key.h"
#include "server/member.h"
#include "server/observe/log.h"

namespace keel::server {

Result<encryption::DirectoryOptions> Member::LoadKeys() {
  encryption::DirectoryOptions options = {.data_directory = config_.data_dir};
  KEEL_ASSIGN_OR_RETURN(options.key, encryption::LoadKey(&disk_, config_.encryption_key));
  Status checked = encryption::CheckKeys(&disk_, options);
  // The previous key is loaded only if it is needed, so that it can be destroyed after a rotation
  // while its flag is still set.
  if (checked.code() == Code::kUnauthenticated) {
    KEEL_ASSIGN_OR_RETURN(options.previous_key,
                          encryption::LoadKey(&disk_, config_.encryption_previous_key));
    checked = encryption::CheckKeys(&disk_, options);
  }
  if (!checked.ok()) return checked;
  return options;
}

Status Member::StartEncryption(const encryption::DirectoryOptions& keys) {
  if (keys.key.empty()) return {};
  LogThrottle throttle;
  const auto on_progress = [&](const encryption::Progress& progress) -> Status {
    if (throttle.Allow(clock_.MonotonicUs()).has_value()) {
      KEEL_LOG(kInfo, "encrypting_directory")
          .Number("done_bytes", progress.done_bytes)
          .Number("total_bytes", progress.total_bytes);
    }
    const std::optional<Event> event = inbox_->TakeFor(std::chrono::milliseconds(0));
    if (!event.has_value()) return {};
    if (!event->status.ok()) return event->status;
    return Cancelled("the process was asked to stop while it encrypted the data directory");
  };
  KEEL_ASSIGN_OR_RETURN(encryption::PreparedDirectory prepared,
                        encryption::PrepareDirectory(&disk_, keys, on_progress));
  if (prepared.has_rotated) {
    KEEL_LOG(kInfo, "encryption_key_rotated")
        .Text("msg", "this member no longer needs the previous key");
  }
  KEEL_LOG(kInfo, "encryption_on")
      .Id("data_key_id", prepared.ring.keys.back().id)
      .Number("data_keys", prepared.ring.keys.size());
  encrypted_.Enable(std::move(prepared.ring), encryption::EncryptedDirectories(config_.data_dir));
  return {};
}

}  // namespace keel::server
