#include "server/node/apply/state_machine.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "kv/engine/sstable_files.h"
#include "kv/store/compactor.h"

namespace keel::node {

namespace {

LeaseMode LeaseModeOf(const kv::Store& store) {
  if (store.standby().has_value() || store.switchover().fence() != kv::Fence::kNone) {
    return LeaseMode::kStopped;
  }
  return store.switchover().holds_leases() ? LeaseMode::kHeld : LeaseMode::kRunning;
}

}  // namespace

Result<std::unique_ptr<StateMachine>> StateMachine::Open(Options options,
                                                         std::unique_ptr<kv::Engine> engine) {
  std::unique_ptr<StateMachine> machine(new StateMachine(options));
  KEEL_RETURN_IF_ERROR(machine->OpenStore(std::move(engine)));
  options.watches.secret = options.key_cache_secret[0];
  machine->hub_ =
      std::make_unique<kv::WatchHub>(options.watches, machine->store().state().revision);
  return machine;
}

Status StateMachine::OpenStore(std::shared_ptr<kv::Engine> engine) {
  KEEL_RETURN_IF_ERROR(CheckVersion(engine.get(), options_.version_max).status());
  kv::StoreOptions options;
  options.engine = engine.get();
  options.key_cache_bytes_max = options_.key_cache_bytes_max;
  options.key_cache_secret = options_.key_cache_secret;
  options.sizes = options_.sizes;
  options.sessions = options_.sessions;
  options.counts = &counts_;
  options.on_events = [this](std::span<const kv::EventView> events) {
    changes_.fetch_add(events.size(), std::memory_order_relaxed);
    hub_->Publish(events);
  };
  options.on_many_events = [this](const kv::EventSummary& events) {
    changes_.fetch_add(events.count, std::memory_order_relaxed);
    hub_->PublishSummary(events);
  };
  options.on_lease = [this](kv::LeaseId id, const kv::Lease* lease) {
    lease_changes_.push_back({id, lease == nullptr ? std::nullopt : std::optional(*lease)});
  };
  KEEL_ASSIGN_OR_RETURN(auto opened, kv::Store::Open(std::move(options)));
  std::shared_ptr<kv::Store> other(
      opened.release(), [engine](kv::Store* unused) { std::default_delete<kv::Store>()(unused); });
  {
    const MutexLock lock(&mutex_);
    store_.swap(other);
    alarms_ = store_->alarms().raised();
  }
  engine_ = std::move(engine);
  is_torn_ = false;
  archived_.store(store().archived().value(), std::memory_order_relaxed);
  predecessor_id_.store(store().switchover().predecessor_id(), std::memory_order_relaxed);
  return {};  // destroys the old store and then the old engine, unless they are still in use
}

Status StateMachine::Install(std::unique_ptr<kv::Engine> engine) {
  KEEL_RETURN_IF_ERROR(OpenStore(std::move(engine)));
  hub_->Reset(store().state().revision);
  has_reported_leases_ = false;
  return {};
}

Result<std::unique_ptr<StateMachine>> StateMachine::OpenCopy(
    std::unique_ptr<kv::Engine> engine) const {
  Options options = options_;
  options.self = NodeId();
  options.key_cache_bytes_max /= 8;
  return Open(options, std::move(engine));
}

std::shared_ptr<kv::Store> StateMachine::ShareStore() const {
  const MutexLock lock(&mutex_);
  return store_;
}

std::shared_ptr<const kv::ReadView> StateMachine::view() const {
  struct PinnedView {
    std::shared_ptr<kv::Store> store;  // outlives the view
    std::shared_ptr<const kv::ReadView> view;
  };
  auto pinned = std::make_shared<PinnedView>();
  pinned->store = ShareStore();
  pinned->view = pinned->store->view();
  const kv::ReadView* view = pinned->view.get();
  return {std::move(pinned), view};
}

kv::Alarms::Raised StateMachine::alarms() const {
  const MutexLock lock(&mutex_);
  return alarms_;
}

Status StateMachine::damage() const {
  const std::shared_ptr<kv::Store> current = ShareStore();
  const kv::SSTableFiles* const sstables = current->engine().sstables();
  return sstables == nullptr ? Status() : sstables->damage();
}

Status StateMachine::Defragment(std::string* from) {
  return ShareStore()->engine().Defragment(from);
}

Status StateMachine::Sync() { return ShareStore()->engine().Sync(); }

Result<bool> StateMachine::Compact(Revision target, size_t records_max) {
  const std::shared_ptr<kv::Store> store = ShareStore();
  // A snapshot may have replaced the state by one that is compacted less far.
  target = std::min(target, store->view()->compacted());
  const uint64_t secret = options_.key_cache_secret[0] ^ options_.key_cache_secret[1];
  return kv::Compactor(&store->engine(), {.secret = secret}).Step(target, records_max);
}

uint64_t StateMachine::SizeBytes() const { return ShareStore()->engine().SizeBytes(); }

Index StateMachine::durable() const { return ShareStore()->engine().durable(); }

kv::LogEntry StateMachine::Decode(const raft::Entry& entry, ProposalId* id) {
  using Kind = kv::LogEntry::Kind;
  kv::LogEntry decoded{.kind = Kind::kNothing, .index = entry.index, .term = entry.term};
  if (entry.kind == raft::EntryKind::kConfig) {
    // A config entry that the core created itself contains no names, so they are taken from the
    // previous one.
    const raft::Config::Decoded now = raft::Config::Decode(entry.payload.view());
    KEEL_CHECK(now.config != nullptr) << "a committed config entry cannot be decoded";
    const std::string_view before = configs_.empty() ? membership() : configs_.back();
    std::string_view context = now.context;
    if (context.empty() && !before.empty()) context = raft::Config::Decode(before).context;
    decoded.kind = Kind::kMembership;
    configs_.push_back(now.config->Encode(context));
    decoded.payload = configs_.back();
  } else if (entry.kind == raft::EntryKind::kCommand) {
    decoded.kind = Kind::kCommand;
    // If the envelope is unknown, the command stays empty, and the store stops at it.
    if (const auto envelope = DecodeEnvelope(entry.payload.view()); envelope.has_value()) {
      *id = envelope->id;
      decoded.stamped_ms = envelope->stamped_ms;
      decoded.monotonic_ms = envelope->monotonic_ms;
      decoded.payload = envelope->command;
    }
  }
  return decoded;
}

Status StateMachine::CheckSupported(const kv::LogEntry& entry) const {
  if (KEEL_MUTANT(kSkipsNewerEntries87)) return {};
  if (entry.kind == kv::LogEntry::Kind::kMembership) {
    return CheckVersion(entry.payload, options_.version_max).status();
  }
  return kv::VersionOf(entry.payload) > options_.version_max ? kv::UnknownCommand(entry) : Status();
}

Status StateMachine::ApplyToStore(std::span<const kv::LogEntry> entries, Status* damage) {
  const kv::ValueFiles* const values = engine_->values();
  const uint64_t damaged_reads = values == nullptr ? 0 : values->damaged_reads();
  outcomes_.clear();
  Status applied = own_store().Apply(entries, &outcomes_);
  is_torn_ = !applied.ok();
  if (applied.code() != Code::kDataLoss || kv::IsStoreDamage(applied) || values == nullptr ||
      values->damaged_reads() == damaged_reads) {
    return applied;
  }
  // The store has stopped in the middle of a command. A new one begins at the last written batch.
  *damage = std::move(applied);
  return OpenStore(engine_);
}

LeaseUpdate StateMachine::TakeLeaseUpdate() {
  LeaseUpdate update{.applied = {store().state().applied, store().state().applied_term},
                     .changes = std::exchange(lease_changes_, {}),
                     .mode = LeaseModeOf(store()),
                     .is_corrupt = store().alarms().IsRaised(kv::AlarmKind::kCorrupt)};
  if (!std::exchange(has_reported_leases_, true)) {
    update.table = store().leases().leases();
    update.changes.clear();
  }
  return update;
}

Result<AppliedBatch> StateMachine::Apply(std::span<const raft::Entry> entries,
                                         std::span<const kv::LogPlace> places) {
  AppliedBatch batch;
  std::vector<kv::LogEntry> decoded;
  std::vector<ProposalId> ids(entries.size());
  decoded.reserve(entries.size());
  configs_.clear();
  configs_.reserve(entries.size());  // the entries point into its strings, which must not move
  for (size_t i = 0; i < entries.size(); ++i) {
    decoded.push_back(Decode(entries[i], &ids[i]));
    decoded.back().is_awaited = ids[i].proposer == options_.self && ids[i].boot == options_.boot;
    KEEL_RETURN_IF_ERROR(CheckSupported(decoded.back()));
  }
  for (size_t i = 0; i < places.size(); ++i) {
    if (places[i].path.empty() || decoded[i].kind != kv::LogEntry::Kind::kCommand) continue;
    // The command is the end of the entry.
    const size_t envelope_bytes = entries[i].payload.size() - decoded[i].payload.size();
    decoded[i].place = places[i].Plus(envelope_bytes);
  }
  KEEL_RETURN_IF_ERROR(ApplyToStore(decoded, &batch.damage));
  // A standby can skip revisions, and a transaction can use one up, without any event.
  if (store().state().revision != hub_->current()) hub_->Reset(store().state().revision);
  batch.entries = store().state().applied - entries.front().index.Prev();
  entries = entries.first(batch.entries);
  if (entries.empty()) return batch;
  archived_.store(store().archived().value(), std::memory_order_relaxed);
  predecessor_id_.store(store().switchover().predecessor_id(), std::memory_order_relaxed);
  for (size_t i = 0; i < entries.size(); ++i) {
    if (!decoded[i].is_awaited) continue;
    if (batch.own.empty()) batch.own.reserve(entries.size() - i);
    batch.own.push_back({.sequence = ids[i].sequence,
                         .applied = {.index = entries[i].index,
                                     .term = entries[i].term,
                                     .outcome = std::move(outcomes_[i])}});
  }
  batch.through = entries.back().index;
  batch.term = entries.back().term;
  batch.members_changed = !configs_.empty();
  batch.alarms = store().alarms().raised();
  batch.leases = TakeLeaseUpdate();
  const uint64_t before = entries.front().index.value() - 1;
  for (uint64_t at = before - before % kv::kChainEvery + kv::kChainEvery;
       at <= batch.through.value(); at += kv::kChainEvery) {
    // If the batch passes more hash indexes than the store keeps, report only the newest ones.
    if (batch.through.value() - at >= kv::kChainEvery * kv::kChainKept) continue;
    KEEL_ASSIGN_OR_RETURN(const uint64_t hash, store().ChainHashAt(Index(at)));
    batch.chain.push_back({.index = Index(at), .hash = hash});
  }
  const MutexLock lock(&mutex_);
  alarms_ = batch.alarms;
  return batch;
}

}  // namespace keel::node
