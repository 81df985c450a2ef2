// The part of Member that looks after its disks, and asks other members about theirs.

#include <algorithm>
#include <filesystem>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "raft/quorum.h"
#include "server/member.h"
#include "server/observe/log.h"
#include "server/space/disk_space.h"

namespace keel::server {

// For commands that an operator runs in another directory.
std::string Member::AbsoluteDataDirectory() const {
  std::error_code error;
  const std::string path = std::filesystem::absolute(config_.data_dir, error);
  return error ? config_.data_dir : path;
}

// The wal directory may be the mount point of a separate disk.
std::vector<std::string> Member::DiskDirectories() const {
  return {config_.data_dir, config_.data_dir + "/wal"};
}

// On a small disk the log must be small too, or it would take the space of the data.
void Member::LimitLog(node::NodeOptions* options) const {
  Result<DiskSpace> space = PosixFileSystem().Space(config_.data_dir + "/wal");
  if (!space.ok()) space = PosixFileSystem().Space(config_.data_dir);
  if (!space.ok()) return;
  const DiskShares shares = ShareDisk(space->total_bytes);
  options->segment_bytes = shares.segment_bytes;
  options->log_kept_bytes_min = std::min(options->log_kept_bytes_min, shares.segment_bytes);
  options->log_kept_bytes_max = std::min(options->log_kept_bytes_max, shares.log_kept_bytes_max);
  options->archive_hold_bytes_max =
      std::min(options->archive_hold_bytes_max, shares.log_kept_bytes_max);
}

kv::LevelOptions Member::EngineOptions() {
  kv::LevelOptions options{.files = &files_, .clock = &clock_};
  options.on_torn = [](const kv::TornTail& torn) {
    KEEL_LOG(kWarning, "store_truncated")
        .Word("path", torn.path)
        .Number("offset", torn.offset)
        .Number("bytes", torn.cut_bytes)
        .Text("reason",
              torn.error_text + ": this is normal after a power failure; otherwise check the disk");
  };
  if (const Result<DiskSpace> space = files_.Space(config_.data_dir); space.ok()) {
    const DiskShares shares = ShareDisk(space->total_bytes);
    options.write_buffer_bytes = shares.write_buffer_bytes;
    options.sync_every_bytes =
        std::min<size_t>(options.sync_every_bytes, shares.write_buffer_bytes / 4);
    options.table_bytes = shares.table_bytes;
    options.value_file_bytes = shares.segment_bytes;
    options.defragment_bytes = 4 * shares.write_buffer_bytes;
  }
  return options;
}

Status Member::MakeRoomToStart() {
  KEEL_ASSIGN_OR_RETURN(const bool is_full, UseStartReserve(&files_, config_.data_dir));
  if (is_full) {
    KEEL_LOG(kWarning, "start_reserve_used")
        .Word("directory", config_.data_dir)
        .Text("reason",
              "the disk is nearly full, so the space that was reserved for a start is used: delete "
              "keys or other files, or enlarge the disk");
  }
  return {};
}

void Member::LogDamagedValues(const std::vector<node::ValueName>& names) {
  const std::optional<uint64_t> left_out = damaged_values_logged_.Allow(clock_.MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kError, "value_damaged")
      .Text("key", ToPrintable(names.front().key, 256))
      .Number("revision", names.front().mod)
      .Number("values", names.size())
      .Number("omitted", *left_out)
      .Text("reason", "this member asks its peers for a copy; check its disk");
}

void Member::LogRepairedValue(const node::ValueName& name) {
  const std::optional<uint64_t> left_out = repaired_values_logged_.Allow(clock_.MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "value_repaired")
      .Text("key", ToPrintable(name.key, 256))
      .Number("revision", name.mod)
      .Number("omitted", *left_out);
}

void Member::PublishDiskLow(bool is_low) {
  threads_->core.executor()->Post([this, is_low] {
    if (self_description_.description.has_value())
      self_description_.description->is_disk_low = is_low;
  });
}

void Member::CheckOtherDisks(std::function<void(bool)> done) {
  threads_->core.executor()->Post([this, done = std::move(done)]() mutable {
    struct Round {
      std::shared_ptr<const raft::Config> config;
      std::function<void(bool)> done;
      std::set<NodeId> with_room;
      size_t awaited = 1;  // starts at 1 so that the round stays open until all probes are sent

      void OnReply() {
        if (--awaited > 0) return;
        const auto votes = raft::CountVotes(*config, [this](NodeId voter) {
          return with_room.contains(voter) ? raft::Ballot::kYes : raft::Ballot::kNo;
        });
        done(votes == raft::VoteResult::kWon);
      }
    };
    const node::NodeStatus status = node_->status();
    if (status.config == nullptr || status.membership == nullptr) return done(false);
    auto round = std::make_shared<Round>();
    round->config = status.config;
    round->done = std::move(done);
    for (const raft::Member& voter : status.config->members()) {
      const node::MemberInfo* info = status.membership->Find(voter.id);
      if (!voter.IsVoter() || voter.id == status.id || info == nullptr) continue;
      ++round->awaited;
      transport_->Probe(*info, [round, id = voter.id](Result<node::MemberDescription> reply) {
        const bool has_room = reply.ok() && reply->member == id && !reply->is_disk_low;
        if (has_room) round->with_room.insert(id);
        round->OnReply();
      });
    }
    round->OnReply();
  });
}

}  // namespace keel::server
