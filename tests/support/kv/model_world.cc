#include "tests/support/kv/model_world.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "kv/command/txn.h"
#include "kv/command/validate.h"
#include "kv/read/range_reader.h"
#include "kv/read/read_txn.h"

namespace keel::kv {

// A watcher and the next revision that it must receive.
struct ModelWorld::Watched final : public WatchListener {
  void OnReady(WatcherId /*watcher*/) override { ready = true; }

  WatchRequest request;
  WatcherId id;
  Revision next;  // the watcher has received all events before this revision
  bool ready = true;
};

namespace {

// The ring is small, so that slow watchers must read old events from the store.
constexpr size_t kRingBytes = 4'000;
// A chunk of the history then has a few changes.
constexpr size_t kHistoryBytes = 80'000;

std::string At(const char* what, uint64_t number) {
  return std::string(what) + " at " + std::to_string(number);
}

}  // namespace

ModelWorld::ModelWorld(const Options& options)
    : checks_invariants_(options.checks_invariants),
      random_(options.seed),
      crashes_(options.seed),
      world_(options.engine) {
  const std::string opened = OpenStore();
  KEEL_CHECK(opened.empty()) << opened;
}

ModelWorld::~ModelWorld() { DropStore(); }

void ModelWorld::DropStore() {
  watched_.clear();
  old_view_.reset();
  segments_.Restart();
  hub_.reset();
  store_.reset();
}

std::string ModelWorld::OpenStore() {
  // No result may depend on these sizes, so each start has others.
  const StoreSizes sizes{.block_keys_min = size_t{3} << crashes_.Below(4),
                         .step_changes_max = size_t{1} << crashes_.Below(8)};
  StoreOptions options{.engine = &world_.engine(),
                       .key_cache_bytes_max = 2'000,
                       .key_cache_secret = {crashes_.Next()},
                       .sizes = sizes};
  options.on_events = [this](auto events) { hub_->Publish(events); };
  options.on_many_events = [this](const EventSummary& events) { hub_->PublishSummary(events); };
  auto store = Store::Open(std::move(options));
  if (!store.ok()) return store.status().ToString();
  store_ = std::move(store).value();
  hub_ = std::make_unique<WatchHub>(
      WatchHub::Options{
          .ring_bytes_max = kRingBytes, .history_bytes_max = kHistoryBytes, .passed_events_max = 3},
      store_->state().revision);
  return {};
}

RandomCommands::Hints ModelWorld::hints() const {
  return {.revision = model_.revision(),
          .compacted = model_.compacted(),
          .term = log_.empty() ? Term(1) : log_.back().entry.term,
          .now_ms = now_ms_};
}

LogEntry ModelWorld::EntryOf(const Logged& logged) const {
  LogEntry entry = logged.entry;
  entry.payload = logged.payload;
  return entry;
}

std::string ModelWorld::Run(uint64_t operations) {
  // Each round takes each of these steps with a chance of one in so many.
  const std::pair<uint64_t, std::string (ModelWorld::*)()> steps[] = {
      {1, &ModelWorld::ApplyBatch},    {1, &ModelWorld::CheckReads},
      {1, &ModelWorld::CheckCount},    {3, &ModelWorld::CheckWatches},
      {10, &ModelWorld::CompactSome},  {2, &ModelWorld::CollectSome},
      {12, &ModelWorld::CheckOldView}, {40, &ModelWorld::Restart}};
  while (log_.size() < operations) {
    if (random_.prng().OneIn(4)) Watch();
    for (const auto& [one_in, step] : steps) {
      if (!random_.prng().OneIn(one_in)) continue;
      if (std::string failure = (this->*step)(); !failure.empty()) return failure;
      if (!checks_invariants_) continue;
      store_->CheckInvariants();
      hub_->CheckInvariants();
    }
  }
  return CheckState();
}

std::string ModelWorld::ApplyBatch() {
  std::vector<LogEntry> entries;
  const size_t first = log_.size();
  for (uint64_t i = random_.prng().Between(1, 12); i > 0; --i) {
    Term term = hints().term;
    if (random_.prng().OneIn(50)) term = term.Next();
    // The time of the entries may stand still, leap, and go back.
    now_ms_ += random_.prng().OneIn(200) ? 70'000 : 10 * random_.prng().Below(4);
    if (random_.prng().OneIn(100)) now_ms_ -= 500;
    const Command command = random_.Next(hints());
    Logged logged;
    logged.entry = {.index = Index(log_.size() + 1),
                    .term = term,
                    .stamped_ms = now_ms_,
                    .monotonic_ms = now_ms_};
    logged.payload = EncodeCommand(command);
    logged.outcome = model_.Apply(command, term, now_ms_);
    log_.push_back(std::move(logged));
  }
  for (size_t i = first; i < log_.size(); ++i) entries.push_back(EntryOf(log_[i]));
  if (world_.kind() == EngineKind::kLevel) segments_.Append(entries);
  std::vector<Outcome> outcomes;
  const Status applied = store_->Apply(entries, &outcomes);
  if (!applied.ok()) return applied.ToString();
  hub_->Reset(store_->state().revision);  // the last revision may have no events
  for (size_t i = first; i < log_.size(); ++i) {
    if (outcomes[i - first] != log_[i].outcome) {
      return At("different outcome", i + 1) + ": " +
             std::string(KvErrorText(outcomes[i - first].error)) + ", the model says " +
             std::string(KvErrorText(log_[i].outcome.error));
    }
  }
  log_.back().chain_hash = store_->state().chain_hash;
  return {};
}

std::string ModelWorld::CheckReads() {
  const auto view = store_->view();
  for (int i = 0; i < 3; ++i) {
    const RangeRequest request = random_.NextRange(hints());
    const auto read = view->Range(request);
    if (!read.ok()) return read.status().ToString();
    if (*read != model_.Range(request)) {
      return At("different result of a range read", log_.size()) + " of " +
             ToPrintable(request.keys.begin, 20) + " at revision " +
             std::to_string(request.revision.value());
    }
  }
  if (std::string failure = CheckReadTxn(); !failure.empty()) return failure;
  return random_.prng().OneIn(5) ? CheckRewind() : std::string();
}

// ReadTxn must give the same result as a transaction in the log. The model has only one
// implementation for both.
std::string ModelWorld::CheckReadTxn() {
  const TxnOp txn = random_.NextReadTxn(hints());
  Outcome expected = model_.Apply({.origin = {}, .operation = txn}, hints().term);
  const KvError refused = ValidateTxn(txn, {});
  if (refused != KvError::kNone) {
    return expected.error == refused ? std::string()
                                     : At("different error for a read transaction", log_.size());
  }
  if (!SummarizeReads(txn).only)
    return At("a read transaction was classified as a write", log_.size());
  const auto view = store_->view();
  const auto outcome = ReadTxn(*view, txn, 0);
  if (!outcome.ok()) return outcome.status().ToString();
  if (*outcome == expected) return {};
  // A reader evaluates nested conditions only when it gets there, so a range may fail first.
  if (expected.error == KvError::kNotANumber &&
      (outcome->error == KvError::kCompacted || outcome->error == KvError::kFutureRevision)) {
    return {};
  }
  return At("different result of a read transaction", log_.size()) + ": " +
         std::string(KvErrorText(outcome->error)) + ", the model says " +
         std::string(KvErrorText(expected.error));
}

// A reader that skips to the end and rewinds must give the same result as one that does not.
std::string ModelWorld::CheckRewind() {
  const RangeRequest request = random_.NextRange(hints());
  const auto view = store_->view();
  RangeReader reader(*view, request, 0);
  const uint64_t mark_at = random_.prng().Below(4);
  bool has_rewound = false;
  RangeResult all;
  for (auto step = reader.Next(); step != RangeReader::Step::kEnd; step = reader.Next()) {
    if (step != RangeReader::Step::kKey) continue;
    if (all.kvs.size() == mark_at && !std::exchange(has_rewound, true)) {
      reader.Mark();
      while (step != RangeReader::Step::kEnd) step = reader.Next();
      reader.Rewind();
      continue;
    }
    const Result<std::string_view> value = reader.ReadValue();
    if (!value.ok()) return value.status().ToString();
    const RangeReader::Entry& entry = reader.entry();
    all.kvs.push_back({std::string(entry.key), std::string(*value), entry.create, entry.mod,
                       entry.version, entry.lease, entry.expires_at_ms});
  }
  if (!reader.status().ok()) return reader.status().ToString();
  all.error = reader.error();
  all.count = reader.count();
  all.more = reader.more();
  if (all == model_.Range(request)) return {};
  return At("different result of a range that was read twice", log_.size());
}

std::string ModelWorld::CheckState() {
  uint64_t bytes = 0;
  uint64_t expiring = 0;
  const StoreState& state = store_->state();
  for (const auto& [key, kv] : model_.now()) {
    bytes += key.size() + kv.value.size();
    if (kv.expires_at_ms == 0) continue;
    ++expiring;
    if (kv.expires_at_ms < state.next_expiry_ms) return At("a missed deadline", log_.size());
  }
  if (state.expiring_keys != expiring) return At("different number of deadlines", log_.size());
  if (state.revision != model_.revision()) return At("different revision", log_.size());
  if (state.compacted != model_.compacted()) return At("different compacted revision", log_.size());
  if (state.live_keys != model_.now().size()) return At("different number of keys", log_.size());
  if (state.live_bytes != bytes) return At("different number of bytes", log_.size());
  if (store_->leases().leases().size() != model_.leases().size()) {
    return At("different number of leases", log_.size());
  }
  return ReadSnapshot(store_->view());
}

void ModelWorld::Watch() {
  if (watched_.size() >= 8) {
    hub_->Remove(watched_.front()->id);
    watched_.erase(watched_.begin());
  }
  auto watched = std::make_unique<Watched>();
  Prng& prng = random_.prng();
  watched->request = {.keys = random_.NextKeys(),
                      .start = prng.OneIn(3) ? Revision() : random_.NextRevision(hints()),
                      .previous = prng.OneIn(2),
                      .without_puts = prng.OneIn(6),
                      .without_deletes = prng.OneIn(6)};
  if (prng.OneIn(4)) watched->request.keys = PrefixRange("");
  watched->next =
      watched->request.start.IsNone() ? model_.revision().Next() : watched->request.start;
  watched->id = hub_->Add(watched->request, watched.get());
  watched_.push_back(std::move(watched));
}

std::string ModelWorld::CheckWatches() {
  for (size_t i = 0; i < watched_.size(); ++i) {
    // Skips some watchers, so that they fall behind.
    if (random_.prng().OneIn(3)) continue;
    if (std::string failure = CheckWatch(watched_[i].get()); !failure.empty()) {
      return At("wrong events for a watcher", log_.size()) + ": " + failure;
    }
  }
  return {};
}

std::string ModelWorld::CheckWatch(Watched* watched) {
  const WatchRequest& request = watched->request;
  const Revision from = watched->next;
  // The model does not know how far the kept history reaches. kept_watch_test.cc checks that.
  const bool is_kept = model_.IsKept(request.keys);
  std::vector<WatchedRevision> given;
  while (true) {
    const size_t bytes_max = crashes_.Below(200);
    std::optional<Pulled> quick;
    if (bytes_max % 2 == 0) quick = hub_->PullFromMemory(watched->id, *store_->view(), bytes_max);
    auto pulled = quick.has_value() ? Result<Pulled>(std::move(*quick))
                                    : hub_->Pull(watched->id, *store_->view(), bytes_max);
    if (!pulled.ok()) return pulled.status().ToString();
    if (pulled->compacted.has_value()) {
      // The hub may report a compaction only after it has delivered all events that it still had.
      if (is_kept ? *pulled->compacted > model_.compacted()
                  : *pulled->compacted != model_.compacted())
        return "the watcher got a different compacted revision";
      const bool right = from < *pulled->compacted && given.empty();
      watched->next = hub_->PositionOf(watched->id).revision.Next();
      return right ? std::string() : "the watcher was told of a compaction too early";
    }
    given.insert(given.end(), pulled->revisions.begin(), pulled->revisions.end());
    if (pulled->synced) break;
  }
  watched->next = std::max(model_.revision().Next(), from);
  size_t at = 0;
  for (const RevisionEvents& expected : model_.EventsSince(from, request.keys)) {
    std::vector<Event> wanted;
    for (const Event& event : expected.events) {
      const bool put = event.kind == EventKind::kPut;
      if (!(put ? request.without_puts : request.without_deletes)) wanted.push_back(event);
    }
    if (wanted.empty()) continue;
    if (at == given.size())
      return "revision " + std::to_string(expected.revision.value()) + " is missing";
    const WatchedRevision& got = given[at++];
    if (got.revision.number() != expected.revision || got.picked.size() != wanted.size()) {
      return "revision " + std::to_string(got.revision.number().value()) + " instead of " +
             std::to_string(expected.revision.value());
    }
    for (size_t i = 0; i < wanted.size(); ++i) {
      if (CopyOf(got.revision.events[got.picked[i]]) != wanted[i]) return "the event differs";
      if (!request.previous) continue;
      const auto before = is_kept && got.previous[i] != nullptr
                              ? model_.Replaced(wanted[i])
                              : model_.Before(wanted[i].kv.key, expected.revision);
      const bool is_same =
          got.previous[i] == nullptr ? !before : CopyOf(*got.previous[i]) == before;
      if (!is_same) return "the previous value differs";
    }
  }
  return at == given.size() ? std::string() : "the watcher got too many events";
}

std::string ModelWorld::CompactSome() {
  Compactor compactor(&world_.engine(), {.one_in = 2, .slots = 16});
  const uint64_t steps = random_.prng().Below(4);
  for (uint64_t i = 0; i < steps; ++i) {
    const auto done = compactor.Step(store_->view()->compacted(), 1 + random_.prng().Below(30));
    if (!done.ok()) return done.status().ToString();
  }
  return {};
}

std::string ModelWorld::Restart() {
  if (std::string failure = CheckState(); !failure.empty()) return failure;
  const Index durable = world_.engine().durable();
  DropStore();
  if (world_.kind() == EngineKind::kMemory || crashes_.OneIn(3)) {
    if (const Status reopened = world_.Reopen(); !reopened.ok()) return reopened.ToString();
    if (std::string failure = OpenStore(); !failure.empty()) return failure;
    return Replay();
  }
  const auto losses = world_.disk().Losses({.seeds = 2, .cuts_max = 4});
  const auto& loss = losses[crashes_.Below(losses.size())];
  if (const Status reopened = world_.CrashAndReopen(loss); !reopened.ok()) {
    return loss.ToString() + ": " + reopened.ToString();
  }
  if (std::string failure = OpenStore(); !failure.empty()) return loss.ToString() + ": " + failure;
  if (store_->state().applied < durable) {
    return loss.ToString() + ": applied " + std::to_string(store_->state().applied.value()) +
           ", durable was " + std::to_string(durable.value());
  }
  std::string failure = Replay();
  return failure.empty() ? failure : loss.ToString() + ": " + failure;
}

// Applies the entries that the store lost in a crash, as a node does when it starts.
std::string ModelWorld::Replay() {
  const size_t from = store_->state().applied.value();
  if (from > log_.size()) return "the store is ahead of the log";
  for (size_t i = from; i < log_.size(); ++i) {
    const LogEntry entry = EntryOf(log_[i]);
    std::vector<Outcome> outcomes;
    const Status applied = store_->Apply(std::span(&entry, 1), &outcomes);
    if (!applied.ok()) return applied.ToString();
    if (outcomes[0] != log_[i].outcome) return At("different outcome in a replay", i + 1);
  }
  if (!log_.empty() && store_->state().chain_hash != log_.back().chain_hash) {
    return At("different chain hash", log_.size());
  }
  return CheckState();
}

}  // namespace keel::kv
