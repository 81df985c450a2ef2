#include "server/node/snapshots/archive_fallback.h"

#include <algorithm>
#include <memory>

#include "kv/engine/sstable_files.h"
#include "kv/store/scrubber.h"
#include "server/node/storage/engine_storage.h"

namespace keel::node {

namespace {

constexpr uint64_t kPeersPatienceMs = 30'000;
// A member that still serves waits this long if its absence could stop the cluster in vain.
constexpr uint64_t kServingPatienceMs = 3'600'000;

}  // namespace

void ArchiveFallback::RecordAddress() {
  const std::shared_ptr<const kv::ReadView> view = options_.machine->view();
  options_.record->SaveArchive(view->settings().TextOr(kv::Setting::kArchive, ""));
}

bool ArchiveFallback::HasArchive() const {
  return options_.can_rebuild && !options_.record->archive().empty();
}

// Returns nothing if the member has no reason to turn to the archive.
std::optional<uint64_t> ArchiveFallback::FindPatienceMs() const {
  const raft::Raft& core = *options_.core;
  if (core.state_lost()) return kPeersPatienceMs;
  // A damaged leader yields to an intact member, and gets damaged values from any peer. So if its
  // damage lasts, all copies are damaged. The followers serve on, and get their repair from it.
  if (core.role() != raft::Role::kLeader || !HasArchive() ||
      kv::FindKnownDamage(options_.machine->view()->engine()).ok()) {
    return std::nullopt;
  }
  const bool misses_voter = std::ranges::any_of(core.peers(), [&core](const raft::Progress& peer) {
    return core.config().IsVoter(peer.id) && !peer.liveness.IsRecentlyActive();
  });
  return misses_voter || !options_.last_failure.ok() ? kServingPatienceMs : kPeersPatienceMs;
}

void ArchiveFallback::CheckStore(uint64_t now_ms) {
  const std::optional<uint64_t> patience_ms = FindPatienceMs();
  if (!patience_ms.has_value()) return waits_since_ms_.reset();
  if (!waits_since_ms_.has_value()) waits_since_ms_ = now_ms;
  if (now_ms < *waits_since_ms_ + *patience_ms) return;
  waits_since_ms_.reset();
  // A store that still serves may not open again, so a failed rebuild could cost the last copy.
  const bool serves = !options_.core->state_lost();
  if (serves && options_.is_archive_complete && !options_.is_archive_complete()) return;
  if (HasArchive()) return RequestRebuild();
  if (std::exchange(has_reported_, true) || !options_.on_stuck) return;
  options_.on_stuck(DataLoss(
      "this member has no complete store, no leader has sent one, and it knows no archive: start a "
      "member whose store is intact, or run keelctl restore with your last snapshot"));
}

void ArchiveFallback::Fail(const Status& failure) {
  if (!kv::IsStoreDamage(failure) || !HasArchive()) return options_.on_failed(failure);
  // The only voter waits for nobody, so it would try again and again without a pause.
  const raft::Raft& core = *options_.core;
  if (!options_.last_failure.ok() && !core.config().HasVoterBesides(core.id()))
    return options_.on_failed(failure.WithContext(std::string(options_.last_failure.message())));
  RequestRebuild();
}

void ArchiveFallback::RequestRebuild() {
  if (std::exchange(has_requested_, true)) return;
  options_.record->SaveNeedsArchive([this] { options_.on_failed(StoreNeedsArchive()); });
}

}  // namespace keel::node
