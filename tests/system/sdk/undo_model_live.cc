// Checks random changes and undos against a model, with real members and concurrent writers.
//
// Every client records what the cluster has acknowledged, by revision. At the end these records are
// the model: the cluster's history must equal them, and each undo is judged by the versions that
// its revision has really replaced. The network of the undos loses and repeats messages.
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <iostream>
#include <map>
#include <mutex>
#include <optional>
#include <semaphore>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "base/prng.h"
#include "client/cpp/core/raw.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"
#include "tests/unit/client/cpp/faulty_channel.h"

namespace keel {
namespace {

constexpr int kModelWriters = 3;
constexpr char kModelPrefix[] = "undo-model/";

int ModelRounds() {
  const char* const given = std::getenv("KEEL_UNDO_ROUNDS");
  return given == nullptr ? 1'000 : std::stoi(given);
}

using Value = std::optional<std::string>;
Value ValueIn(const std::optional<KeyValue>& kv) { return kv ? Value(kv->value) : std::nullopt; }

class WriteModel {
 public:
  struct Version {
    Revision revision;
    Value value;
    bool operator==(const Version&) const = default;
  };
  using Versions = std::map<std::string, std::map<Revision, Value>>;

  void Add(const std::string& key, Revision revision, Value value) {
    const std::lock_guard lock(mutex_);
    EXPECT_TRUE(versions_[key].emplace(revision, std::move(value)).second);
  }
  // The other functions require that all writers have ended.
  [[nodiscard]] Version At(const std::string& key, Revision revision) const {
    const std::map<Revision, Value>& versions = versions_.at(key);
    const auto later = versions.upper_bound(revision);
    if (later == versions.begin()) return {};
    return {std::prev(later)->first, std::prev(later)->second};
  }
  [[nodiscard]] const Versions& versions() const { return versions_; }

 private:
  std::mutex mutex_;
  Versions versions_;
};

// Writes or deletes one to three keys in one transaction, and returns the newest revision.
Revision ChangeRandomKeys(const Kv& kv, Prng* prng, WriteModel* model) {
  std::map<std::string, Value> writes;
  for (uint64_t count = prng->Between(1, 3); writes.size() < count;) {
    const std::string key{"ab"[prng->Below(2)], '/', "0123456789\0\xff"[prng->Below(12)]};
    // A few values recur, so that a key can return to an old value.
    std::string value = std::string(prng->Below(2'000), '.') + std::to_string(prng->Next());
    if (prng->OneIn(4)) value = prng->OneIn(2) ? "" : "on";
    writes[key] = prng->OneIn(4) ? std::nullopt : Value(value);
  }
  Txn txn;
  for (const auto& [key, value] : writes) {
    value ? txn.Then(PutRequest(key, *value)) : txn.Then(DeleteRequest(KeyRange::One(key)));
  }
  const Result<TxnResult> result = kv.Commit(txn);
  KEEL_CHECK(result.ok()) << result.status();
  size_t step = 0;
  for (const auto& [key, value] : writes) {
    if (value || result->Delete(step).deleted > 0) model->Add(key, result->header.revision, value);
    ++step;
  }
  return result->header.revision;
}

struct FinishedUndo {
  std::string prefix;
  UndoPlan plan;
  WriteReport report;
  Revision end;  // a revision after the undo
};

// The preview must show exactly the keys that the interval has changed and that still differ, and
// skip those that were changed since.
void CheckPlan(const WriteModel& model, const FinishedUndo& undo) {
  const UndoPlan& plan = undo.plan;
  std::vector<std::string> want_changed;
  std::vector<std::string> want_skipped;
  for (const auto& [key, versions] : model.versions()) {
    const WriteModel::Version now = model.At(key, plan.read_at);
    if (!key.starts_with(undo.prefix) || now.value == model.At(key, plan.to).value) continue;
    if (model.At(key, plan.until).value == model.At(key, plan.to).value) continue;
    (now.revision > plan.until && !plan.force ? want_skipped : want_changed).push_back(key);
  }
  std::vector<std::string> changed;
  std::vector<std::string> skipped;
  for (const UndoPlan::Skipped& one : plan.skipped) skipped.push_back(one.change.key);
  for (const Change& change : plan.changes) {
    changed.push_back(change.key);
    EXPECT_EQ(ValueIn(change.before), model.At(change.key, plan.read_at).value);
    EXPECT_EQ(ValueIn(change.after), model.At(change.key, plan.to).value);
  }
  EXPECT_EQ(changed, want_changed);
  EXPECT_EQ(skipped, want_skipped);
}

// Returns the number of writes after the preview that the undo has replaced.
size_t CheckWrites(const WriteModel& model, const FinishedUndo& undo) {
  const UndoPlan& plan = undo.plan;
  std::set<std::string> unwritten;
  for (const Change& change : plan.changes) unwritten.insert(change.key);
  size_t overwritten = 0;
  for (const Change& change : undo.report.written) {
    EXPECT_EQ(unwritten.erase(change.key), 1U) << "the preview did not show " << change.key;
    EXPECT_EQ(ValueIn(change.after), model.At(change.key, plan.to).value);
    const WriteModel::Version replaced = model.At(change.key, undo.report.revisions[0].Prev());
    EXPECT_EQ(ValueIn(change.before), replaced.value) << "an unannounced write was lost";
    if (replaced.value && change.before) {
      EXPECT_EQ(change.before->mod_revision, replaced.revision);
    }
    if (replaced.value && replaced.revision > plan.read_at) ++overwritten;
  }
  EXPECT_TRUE(plan.force || overwritten == 0) << "a write after the preview was lost";
  for (const std::string& key : unwritten) {
    EXPECT_GT(model.At(key, undo.end).revision, plan.read_at) << key << " was left out";
  }
  // A key that was not written is a conflict, unless another client gave it the wanted value.
  for (const Change& change : undo.report.conflicts) EXPECT_EQ(unwritten.erase(change.key), 1U);
  for (const std::string& key : unwritten) {
    bool had_value = false;
    for (Revision at = plan.read_at; at <= undo.end; at = at.Next()) {
      had_value |= model.At(key, at).value == model.At(key, plan.to).value;
    }
    EXPECT_TRUE(had_value) << key << " was left out silently";
  }
  return overwritten;
}

void CheckHistory(const History& history, const WriteModel& model) {
  WriteModel::Versions listed;
  Revision last(UINT64_MAX);
  const auto visited =
      history.VisitChanges({.range = KeyRange::All()}, [&](const HistoryEntry& entry) {
        const Change& change = entry.change;
        EXPECT_LE(entry.origin.revision, last);
        last = entry.origin.revision;
        EXPECT_EQ(ValueIn(change.before), model.At(change.key, last.Prev()).value);
        return listed[change.key].emplace(last, ValueIn(change.after)).second;
      });
  ASSERT_TRUE(visited.ok()) << visited.status();
  EXPECT_TRUE(listed == model.versions()) << "the cluster has writes that no client has reported";
}

class UndoModel : public testing::Test {
 protected:
  UndoModel() {
    for (uint64_t seed = 1; seed <= kModelWriters; ++seed) {
      writers_.emplace_back([this, seed] {
        const Client client(LiveOptions());
        Prng prng(seed);
        for (turns_.acquire(); !is_over_; turns_.acquire()) {
          ChangeRandomKeys(client.WithPrefix(kModelPrefix), &prng, &model_);
        }
      });
    }
  }
  ~UndoModel() override { StopWriters(); }

  void StopWriters() {
    is_over_ = true;
    turns_.release(kModelWriters);
    for (std::thread& writer : std::exchange(writers_, {})) writer.join();
  }
  Options FaultyOptions() {
    Options options = LiveOptions();
    options.backoff_min = Milliseconds(1);
    WrapChannels(&options, [this](const std::string& /*endpoint*/, Executor* executor,
                                  std::unique_ptr<net::Channel> tcp) {
      return std::make_unique<FaultyChannel>(std::move(tcp), executor, ++channels_,
                                             FaultyChannel::Chances{}, &faults_);
    });
    return options;
  }

  WriteModel model_;
  // Each turn lets a writer make one change, at the same time as the next call of the undo.
  std::counting_semaphore<> turns_{0};
  std::atomic<bool> is_over_ = false;
  std::vector<std::thread> writers_;
  uint64_t channels_ = 0;
  FaultyChannel::Counts faults_;
};

TEST_F(UndoModel, AnUndoNeverLosesAWriteThatItDidNotAnnounce) {
  const Client plain(LiveOptions());
  const Client faulty(FaultyOptions());
  const Kv kv = plain.WithPrefix(kModelPrefix);
  const History history(faulty.WithPrefix(kModelPrefix));
  Prng prng(100);
  std::vector<Revision> moments;
  std::vector<FinishedUndo> undos;
  for (int left = ModelRounds(); left > 0; --left) {
    moments.push_back(ChangeRandomKeys(kv, &prng, &model_));
    const size_t to =
        moments.size() - 1 -
        prng.Below(prng.OneIn(9) ? moments.size() : std::min<size_t>(moments.size(), 5));
    FinishedUndo undo{.prefix = std::string("a/").substr(0, 2 * prng.Below(2))};
    UndoRequest request{.range = KeyRange::Prefix(undo.prefix),
                        .to = Moment::AtRevision(moments[to]),
                        .force = prng.OneIn(5)};
    if (prng.OneIn(4)) request.until.revision = moments[prng.Between(to, moments.size() - 1)];
    turns_.release(static_cast<ptrdiff_t>(prng.Below(2)));
    Result<UndoPlan> plan = history.PlanUndo(request);
    ASSERT_TRUE(plan.ok()) << plan.status();
    undo.plan = *std::move(plan);
    if (prng.OneIn(3)) ChangeRandomKeys(kv, &prng, &model_);
    turns_.release(static_cast<ptrdiff_t>(prng.Below(3)));
    undo.report = history.Undo(undo.plan);
    ASSERT_TRUE(undo.report.status.ok()) << undo.report.status;
    ASSERT_EQ(undo.report.revisions.size(), undo.report.written.empty() ? 0U : 1U);
    for (const Change& change : undo.report.written) {
      model_.Add(change.key, undo.report.revisions[0], ValueIn(change.after));
    }
    undo.end = history.Resolve({}).value();
    undos.push_back(std::move(undo));
  }
  StopWriters();
  CheckHistory(history, model_);
  std::map<std::string, size_t> seen;
  for (const FinishedUndo& undo : undos) {
    SCOPED_TRACE("the undo with the preview of revision " +
                 std::to_string(undo.plan.read_at.value()));
    CheckPlan(model_, undo);
    seen["overwritten"] += CheckWrites(model_, undo);
    seen["written"] += undo.report.written.size();
    seen["conflicts"] += undo.report.conflicts.size();
    seen["skipped"] += undo.plan.skipped.size();
    if (HasFailure()) return;
  }
  for (const auto& [name, count] : seen) {
    std::cout << name << "=" << count << "\n";
    EXPECT_GT(count, 5U) << name;
  }
}

// ---- single rules of WriteChanges ----

std::vector<Change> NewKeys(size_t count) {
  std::vector<KeyValue> keys;
  for (size_t i = 0; i < count; ++i)
    keys.push_back({.key = std::to_string(1'000 + i), .value = "new"});
  return DiffKeys({}, std::move(keys));
}

TEST(WriteChangesLive, StopsBeforeTheTransactionThatHasAConflict) {
  const Client client(LiveOptions());
  const Kv kv = client.WithPrefix("write-stop/");
  ASSERT_TRUE(kv.Put("1200", "theirs").ok());
  const WriteReport report = WriteChanges(kv, NewKeys(300));
  EXPECT_EQ(report.status.code(), Code::kAborted);
  EXPECT_EQ(report.written.size(), 128U);
  ASSERT_EQ(report.conflicts.size(), 1U);
  EXPECT_EQ(report.conflicts[0].before->value, "theirs");
  EXPECT_EQ(kv.Get(KeyRange::All(), {.count_only = true})->count, 129U);
}

TEST(WriteChangesLive, NamesTheChangesWhoseOutcomeIsUnknown) {
  FaultyChannel::Counts counts;
  Options options = LiveOptions();
  options.exactly_once = false;
  WrapChannels(&options, [&](const std::string& /*endpoint*/, Executor* executor,
                             std::unique_ptr<net::Channel> tcp) {
    const FaultyChannel::Chances chances{
        .request_lost = 0, .answer_lost = 100, .twice = 0, .twice_later = 0};
    return std::make_unique<FaultyChannel>(std::move(tcp), executor, 1, chances, &counts);
  });
  const Client client(options);
  const WriteReport report = WriteChanges(client.WithPrefix("write-unknown/"), NewKeys(300));
  EXPECT_TRUE(IsOutcomeUnknown(report.status)) << report.status;
  EXPECT_EQ(report.unknown.size(), 128U);
  EXPECT_TRUE(report.written.empty());
}

}  // namespace
}  // namespace keel
