#include "server/storage/quota.h"

#include <algorithm>
#include <bit>
#include <utility>
#include <variant>

#include "base/clock.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

// How many compactions in a row may fail to free a tenth of the quota before the alarm is raised.
// Writes may use the space as fast as it is freed.
constexpr int kCompactionsMax = 5;
// So many compactions in a row drop only the older half of the history. Later ones drop the rest.
constexpr int kHalvings = 2;
// Under the alarm, a compaction is repeated after this many polls, then after twice as many.
constexpr uint64_t kFirstRetryPolls = 32;
// Claims may take a quarter of the reserve, so they must be compacted well before.
constexpr uint64_t kAlarmStepBytesMax = uint64_t{32} << 20;
// The leader compacts for a voter after 2, 4, 8 and so on polls, up to this many.
constexpr uint64_t kVoterPollsMax = 1'024;

}  // namespace

SizeLimits SizeLimits::OfQuota(uint64_t quota_bytes) {
  return {.quota_bytes = quota_bytes,
          .stop_bytes = quota_bytes + quota_bytes / 4 + kBufferedBytesMax};
}

SizeLimits SizeLimits::OfDisk(const DiskRoom& disk, uint64_t size_bytes) {
  const uint64_t bytes = size_bytes + disk.available_bytes;
  return {.quota_bytes = bytes > disk.free_bytes_min ? bytes - disk.free_bytes_min : 0};
}

SizeLimits Lower(const SizeLimits& a, const SizeLimits& b) {
  return {.quota_bytes = std::min(a.quota_bytes, b.quota_bytes),
          .stop_bytes = std::min(a.stop_bytes, b.stop_bytes)};
}

// Below nine tenths of the quota the plan starts over. So at least a tenth of the quota is written
// between two rewrites of the state.
QuotaPlan::Step QuotaPlan::Next(const Now& now) {
  const uint64_t quota_bytes = now.limits.quota_bytes;
  const bool is_full = now.size_bytes >= quota_bytes;
  if (!now.is_raised) under_alarm_.reset();
  if (is_full && now.live_bytes >= quota_bytes && !now.is_raised) return {.action = Action::kRaise};
  if (now.is_compacting) {
    // Writes use the space faster than it is freed, so stop them before the disk is full.
    const bool is_far_beyond = now.size_bytes >= now.limits.stop_bytes;
    return {.action = is_far_beyond && !now.is_raised ? Action::kRaise : Action::kNone};
  }
  if (now.size_bytes < quota_bytes - quota_bytes / 10) {
    compactions_ = 0;
    return {.action = now.is_raised ? Action::kLower : Action::kNone};
  }
  // The last proposal of a compaction was lost, so repeat it.
  if (now.compacted < target_) return CompactHistory(target_, now);
  if (!now.is_raised && !is_full) return {};
  // Another member or a client has compacted the history. Freeing that space may be enough.
  if (now.compacted > target_) return CompactHistory(now.compacted, now);
  // Keep the newest revision at first: `etcdctl compact` fails for a revision that is already
  // compacted, and operators use it.
  const Revision last = std::max(Revision(now.revision.value() - 1), now.compacted);
  if (now.is_raised) return NextUnderAlarm(last, now);
  if (compactions_ == kCompactionsMax) return {.action = Action::kRaise};
  if (compactions_++ >= kHalvings) return CompactHistory(last, now);
  const uint64_t kept = last.value() - now.compacted.value();
  return CompactHistory(Revision(last.value() - kept / 2), now);
}

// A compaction rewrites the state, so under the alarm it needs a reason: it is the first, or
// deletes have shrunk the live data, or claims of tasks have added history, or the live data would
// fit. In the last case the space is held by a long read, or by keys that the newest revision has
// deleted.
QuotaPlan::Step QuotaPlan::NextUnderAlarm(Revision target, const Now& now) {
  if (!under_alarm_) return CompactHistory(target, now);
  const uint64_t quota_bytes = now.limits.quota_bytes;
  const uint64_t step_bytes = std::min(quota_bytes / 100, kAlarmStepBytesMax);
  under_alarm_->size_bytes = std::min(under_alarm_->size_bytes, now.size_bytes);
  const bool has_new_history = now.revision > target_.Next();
  if ((now.revision > target_ && now.live_bytes + step_bytes < under_alarm_->live_bytes) ||
      (has_new_history && now.size_bytes > under_alarm_->size_bytes + step_bytes)) {
    under_alarm_.reset();
    return CompactHistory(target, now);
  }
  // If members share a disk, the garbage of the others can make any live data seem too large.
  const bool is_mostly_history =
      now.revision > now.compacted && now.live_bytes < now.size_bytes / 2;
  if (now.live_bytes >= quota_bytes && !is_mostly_history && !has_new_history) return {};
  const uint64_t polls = ++under_alarm_->idle_polls;
  const bool is_due = polls >= kFirstRetryPolls && std::has_single_bit(polls);
  return is_due ? CompactHistory(now.revision, now) : Step();
}

QuotaPlan::Step QuotaPlan::CompactHistory(Revision target, const Now& now) {
  target_ = target;
  if (now.is_raised) {
    under_alarm_ = {now.live_bytes, under_alarm_ ? under_alarm_->idle_polls : 0};
  }
  return {.action = Action::kCompactHistory, .target = target};
}

void Quota::Start() {
  PollDisk();
  Poll();
}

void Quota::PollDisk() {
  options_.pool->Post([this, is_known = has_seen_low_disk_, has_quota = has_had_quota_,
                       is_first = disk_.directory.empty(),
                       lacks_room = is_disk_low_ || is_disk_full_] {
    const Index applied = options_.node->status().applied;
    const auto view = options_.node->view();
    const Result<DiskRoom> disk =
        FindScarcestDisk(options_.files, options_.directories, view->engine());
    if (disk.ok()) options_.node->SetLogRoom(disk->LogRoomBytes());
    // A member must clear its alarm even if the quota was taken away while it was down.
    const bool is_low = has_quota || (disk.ok() && disk->IsLow());
    const bool was_low = !is_known && (is_first || is_low) &&
                         RememberLowDisk(options_.files, options_.directories.front(), is_low);
    // A smaller store would not help a log that has a disk of its own.
    const bool may_shrink =
        lacks_room && disk.ok() && disk->directory == options_.directories.front();
    const uint64_t capacity_bytes =
        may_shrink ? MeasureCapacity(options_.files, disk->directory) : 0;
    options_.executor->Post([this, disk, applied, was_low, capacity_bytes] {
      has_seen_low_disk_ |= was_low;
      // The leader admits only a part of the room between two measurements.
      const bool is_near = disk.ok() && disk->available_bytes < 2 * disk->free_bytes_min;
      const uint64_t next_in_us = options_.poll_every_us / (is_near ? 10 : 1);
      options_.executor->PostAfter(next_in_us, [this] { PollDisk(); });
      if (!disk.ok()) {
        is_needed_ = false;
        return options_.node->ReportDisk({});
      }
      WatchDisk(*disk);
      options_.node->ReportDisk({.available_bytes = disk->available_bytes,
                                 .reserve_bytes = disk->free_bytes_min,
                                 .applied = applied,
                                 .is_low = is_disk_low_,
                                 .capacity_bytes = capacity_bytes,
                                 .store_bytes = disk->store_bytes,
                                 .live_bytes = static_cast<uint64_t>(
                                     live_part_ * static_cast<double>(disk->store_bytes))});
    });
  });
}

void Quota::Poll() {
  options_.executor->PostAfter(options_.poll_every_us, [this] { Poll(); });
  options_.node->RunOnApply([this](const node::StateMachine& machine) {
    const kv::Store& store = machine.store();
    const NodeId self = options_.node->status().id;
    const QuotaPlan::Now measured{
        .size_bytes = machine.SizeBytes(),
        .live_bytes = store.state().live_bytes,
        .revision = store.state().revision,
        .compacted = store.state().compacted,
        .is_raised = store.alarms().raised().contains({kv::AlarmKind::kNoSpace, self})};
    const bool is_corrupt = store.alarms().IsRaised(kv::AlarmKind::kCorrupt);
    options_.executor->Post([this, measured, is_corrupt] {
      is_raised_ = measured.is_raised;
      live_part_ = std::min(1.0, static_cast<double>(measured.live_bytes) /
                                     static_cast<double>(measured.size_bytes + 1));
      if (!is_needed_.has_value()) return;
      if (is_disk_low_ && !*is_needed_) FreeOwnSpace(measured.compacted);
      QuotaPlan::Now now = measured;
      now.is_raised |= may_have_raised_ && !*is_needed_;
      const auto view = options_.node->view();
      if (const uint64_t bytes = BytesIn(*view); std::exchange(bytes_, bytes) != bytes) plan_ = {};
      has_had_quota_ |= bytes_ != 0 || view->settings().Find(kv::Setting::kQuotaBytes) != nullptr;
      // The state of a full member is old, so its size must not stop the others.
      if (bytes_ != 0 && !is_disk_full_) now.limits = SizeLimits::OfQuota(bytes_);
      if (*is_needed_) now.limits = Lower(now.limits, SizeLimits::OfDisk(disk_, now.size_bytes));
      const node::NodeStatus status = options_.node->status();
      if (status.leader.IsNone() || is_corrupt) return;  // proposals would have no effect
      if (has_had_quota_ || has_seen_low_disk_) Act(now);
      status.must_shorten_history ? CompactForVoter(now) : void(polls_for_voter_ = 0);
      KeepStartReserve();
    });
  });
}

// A nearly full disk counts as having room again only at 25% above the minimum free space, so that
// the state does not flip with every few bytes.
void Quota::WatchDisk(const DiskRoom& disk) {
  disk_ = disk;
  const uint64_t enough_bytes = disk.free_bytes_min + (is_disk_low_ ? disk.free_bytes_min / 4 : 0);
  const bool is_low = disk.available_bytes < enough_bytes;
  if (std::exchange(is_disk_low_, is_low) != is_low) {
    LogEvent event(is_low ? "disk_low" : "disk_has_room");
    event.Word("directory", disk.directory)
        .Number("available_bytes", disk.available_bytes)
        .Number("free_bytes_min", disk.free_bytes_min);
    if (is_low) {
      KEEL_LOG(kWarning, event)
          .Text("reason",
                "the disk is nearly full: delete keys or other files, or enlarge the disk");
    } else {
      KEEL_LOG(kInfo, event);
    }
  }
  const node::NodeStatus status = options_.node->status();
  if (!std::exchange(is_disk_full_, status.is_disk_full) && is_disk_full_) {
    KEEL_LOG(kError, "disk_full")
        .Number("available_bytes", disk.available_bytes)
        .Text("reason",
              "this member has stopped copying the leader's data: free space on its disk");
  }
  is_needed_ = is_low && status.disk_need == node::DiskNeed::kNeeded;
  if (is_low && status.disk_need == node::DiskNeed::kUnknown) is_needed_.reset();
  // The leader refuses writes from here on, and the alarm tells the operator why.
  const node::DiskReport report{disk.available_bytes, disk.free_bytes_min};
  const bool must_stop = report.RoomAbove(node::DiskFloor::kWrites) == 0;
  if (!must_stop || !is_needed_.value_or(false) || is_raised_ || is_setting_alarm_) return;
  KEEL_LOG(kWarning, "disk_alarm").Number("available_bytes", disk.available_bytes);
  SetAlarm(true);
}

// Ordinarily the collector leaves as much garbage as there are live values. Only a compaction makes
// new garbage.
void Quota::FreeOwnSpace(Revision compacted) {
  if (freed_at_ == compacted || std::exchange(is_freeing_own_space_, true)) return;
  Defragment(compacted, [this] { is_freeing_own_space_ = false; });
}

void Quota::Defragment(Revision compacted, Task done) {
  options_.node->Defragment(
      options_.bulk, [this, compacted, done = std::move(done)](const Status& freed) mutable {
        if (!freed.ok()) {
          KEEL_LOG(kWarning, "defragment_failed").Text("reason", freed.message());
        }
        options_.executor->Post([this, compacted] { freed_at_ = compacted; });
        options_.executor->Post(std::move(done));
      });
}

// The live data may need more room than its size, and then no compaction helps. So the pauses grow.
void Quota::CompactForVoter(const QuotaPlan::Now& now) {
  if (is_compacting_) return;
  if (freed_at_ != now.compacted) return FreeOwnSpace(now.compacted);  // which may be enough
  const uint64_t polls = ++polls_for_voter_;
  const bool is_due = (polls > 1 && std::has_single_bit(polls)) || polls % kVoterPollsMax == 0;
  const uint64_t revisions = now.revision.value() - now.compacted.value();
  if (!is_due || revisions == 0) return;
  const bool halves = polls <= (uint64_t{1} << kHalvings);
  const Revision target(now.revision.value() - (halves ? revisions / 2 : revisions > 1));
  KEEL_LOG(kWarning, "compaction_for_voter").Number("compact_revision", target);
  CompactHistory(target);
}

void Quota::KeepStartReserve() {
  if (is_disk_low_ || std::exchange(has_start_reserve_, true)) return;
  options_.bulk->Post([this] {
    const Result<bool> exists = CreateStartReserve(options_.files, options_.directories.front());
    if (!exists.ok()) {
      KEEL_LOG(kWarning, "no_start_reserve").Text("reason", exists.status().message());
    }
    // The disk has no room for the reserve file now, so a later poll tries again.
    if (exists.ok() && !*exists) options_.executor->Post([this] { has_start_reserve_ = false; });
  });
}

void Quota::Act(const QuotaPlan::Now& now) {
  QuotaPlan::Now current = now;
  current.is_compacting = is_compacting_;
  const QuotaPlan::Step step = plan_.Next(current);
  if (step.action == QuotaPlan::Action::kNone) return;
  const bool lowers = step.action == QuotaPlan::Action::kLower;
  const bool shortens = step.action == QuotaPlan::Action::kCompactHistory;
  if (!shortens && is_setting_alarm_) return;
  LogEvent event(shortens ? "quota_reached" : lowers ? "quota_alarm_cleared" : "quota_alarm");
  event.Number("size_bytes", now.size_bytes);
  if (now.limits == SizeLimits()) {
    event.Word("quota_bytes", "none");
  } else if (bytes_ == 0 || now.limits.quota_bytes < bytes_) {
    event.Word("limit", "disk").Number("available_bytes", disk_.available_bytes);
  } else {
    event.Number("quota_bytes", now.limits.quota_bytes);
  }
  KEEL_LOG(kWarning, event).Number("compact_revision", shortens ? step.target : now.compacted);
  if (shortens) return CompactHistory(step.target);
  // The engine saves the size of its values only when it syncs. If the alarm survived a crash and
  // that size did not, the member would clear the alarm. A failed sync fails the next write.
  if (!lowers && !is_disk_low_) {
    options_.node->RunOnApply(
        [](const node::StateMachine& machine) { (void)machine.view()->engine()->Sync(); });
  }
  SetAlarm(!lowers);
}

// Frees the space even if another member has already compacted beyond `target`, because this
// member's disk may still hold the old data.
void Quota::CompactHistory(Revision target) {
  ++compactions_;
  is_compacting_ = true;
  const auto finish = [this] { is_compacting_ = false; };
  Propose(kv::CompactOp{target}, [this, target, finish](const node::ProposalOutcome& outcome) {
    if (!std::holds_alternative<node::Applied>(outcome)) return options_.executor->Post(finish);
    Defragment(target, finish);
  });
}

void Quota::SetAlarm(bool raise) {
  is_setting_alarm_ = true;
  Propose(
      kv::AlarmOp{
          .raise = raise, .kind = kv::AlarmKind::kNoSpace, .member = options_.node->status().id},
      [this, raise](const node::ProposalOutcome& outcome) {
        const bool is_applied = std::holds_alternative<node::Applied>(outcome);
        const bool may_raise = raise && std::holds_alternative<node::Unknown>(outcome);
        // Wait until a poll has seen a raised alarm, so that it is not proposed again.
        options_.executor->PostAfter(
            raise ? options_.poll_every_us : 0, [this, raise, is_applied, may_raise] {
              may_have_raised_ = !is_applied && (may_raise || may_have_raised_);
              is_setting_alarm_ = false;
              is_raised_ &= raise;
            });
      });
}

// A member that is behind may know only an old quota, and a compaction cannot be undone. So it
// first confirms its quota, unless its disk leaves no time for that.
void Quota::Propose(kv::Operation operation, node::ProposalDone done) {
  node::Proposal proposal{.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
                          .essential = true,
                          .done = std::move(done)};
  if (bytes_ == 0 || is_needed_.value_or(false) || is_disk_full_) {
    return options_.node->Propose(std::move(proposal));
  }
  options_.node->Read([this, bytes = bytes_, held = std::move(proposal)](
                          const node::ReadOutcome& read, const node::ReadTimes&) mutable {
    const auto* const view = std::get_if<std::shared_ptr<const kv::ReadView>>(&read);
    if (view == nullptr || BytesIn(**view) != bytes) return std::move(held.done)(node::Dropped());
    options_.node->Propose(std::move(held));
  });
}

}  // namespace keel::server
