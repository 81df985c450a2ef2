// Lets each call to the engine fail in turn, and damages each record and each value in turn. Every
// command and every read must then return the error or the right result, never a wrong one: a
// member that took a failed read for a missing key would differ from its peers for ever.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kv/command/validate.h"
#include "kv/engine/value_files.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"
#include "kv/read/key_history.h"
#include "kv/read/read_txn.h"
#include "kv/snapshot/history_reader.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/snapshot/snapshot_reader.h"
#include "kv/store/compactor.h"
#include "kv/watch/watch_hub.h"
#include "tests/support/kv/failing_engine.h"
#include "tests/support/kv/hash_keys.h"
#include "tests/support/kv/random_commands.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::kv {
namespace {

// Only notes what is written, so that every attempt finds the same records.
class DryRunEngine final : public FailingEngine {
 public:
  using FailingEngine::FailingEngine;

  Status Write(const WriteBatch& batch, Index /*applied*/) override {
    KEEL_RETURN_IF_ERROR(Call());
    std::string& text = batches_.emplace_back();
    batch.ForEach([&](std::string_view key,
                      std::string_view value) { text.append("+").append(key).append(value); },
                  [&](std::string_view key) { text.append("-").append(key); });
    // The key map goes on after a failed read, and then knows less.
    if (text.starts_with("+" + layout::Prefix(Family::kKeyMap))) batches_.pop_back();
    return {};
  }
  ValueFiles* values() override { return &values_; }
  [[nodiscard]] const std::vector<std::string>& batches() const { return batches_; }

 private:
  simfs::SimulatedFileSystem empty_disk_;
  ValueFiles values_{{.files = &empty_disk_, .directory = "/kv", .inline_bytes_max = 128}};
  std::vector<std::string> batches_;
};

class FailingEngineTest : public testing::TestWithParam<EngineFault::Kind> {
 protected:
  // Returns its result as text.
  using Action = std::function<Result<std::string>(Store*)>;

  // The store is new, so its caches are empty and it must ask the engine.
  static Result<std::unique_ptr<Store>> Open(Engine* engine) {
    return Store::Open(
        {.engine = engine, .key_cache_bytes_max = 2'000, .sizes = {.block_keys_min = 3}});
  }

  // Runs the action once for each place at which the fault can occur.
  void Sweep(const std::string& name, const Action& action) {
    DryRunEngine healthy(&world_.engine());
    const Result<std::string> expected = action(Open(&healthy).value().get());
    ASSERT_TRUE(expected.ok()) << name << ": " << expected.status();
    for (uint64_t count = 0; !HasFailure(); ++count) {
      DryRunEngine engine(&world_.engine());
      const std::unique_ptr<Store> store = Open(&engine).value();
      engine.SetFault(EngineFault{.kind = GetParam(), .after = count});
      const Result<std::string> result = action(store.get());
      if (!engine.has_failed()) return;
      if (result.ok()) {
        EXPECT_EQ(*result, *expected) << name << ", fault " << count;
        EXPECT_EQ(engine.batches(), healthy.batches()) << name << ", fault " << count;
      } else {
        EXPECT_TRUE(IsTheFault(result.status())) << name << ": " << result.status();
        EXPECT_TRUE(
            engine.batches().size() <= healthy.batches().size() &&
            std::equal(engine.batches().begin(), engine.batches().end(), healthy.batches().begin()))
            << name;
      }
    }
  }
  static bool IsTheFault(const Status& status) {
    return GetParam() == EngineFault::Kind::kFailedCall ? status == FailingEngine::Failure()
                                                        : status.code() == Code::kDataLoss;
  }

  // Sweeps the command, and then applies it for good.
  KvError SweepCommand(const Command& command) {
    const std::string payload = EncodeCommand(command);
    const LogEntry entry{.index = world_.store().state().applied.Next(),
                         .term = world_.term,
                         .stamped_ms = ++world_.now_ms,
                         .monotonic_ms = world_.now_ms,
                         .payload = payload};
    Sweep("entry " + std::to_string(entry.index.value()), [&](Store* store) -> Result<std::string> {
      std::vector<Outcome> outcomes;
      KEEL_RETURN_IF_ERROR(store->Apply({&entry, 1}, &outcomes));
      return EncodeOutcome(outcomes.front());
    });
    return world_.ApplyBytes(payload).error;
  }
  void SweepOpen() {
    // With a current key map, a start needs every record that it reads.
    KeyMap map({.engine = &world_.engine(), .revision = hints().revision});
    ASSERT_TRUE(map.Load(world_.store().state()).ok() && map.Save(hints().revision).ok());
    for (uint64_t count = 0;; ++count) {
      DryRunEngine engine(&world_.engine());
      engine.SetFault(EngineFault{.kind = GetParam(), .after = count});
      const Status opened = Open(&engine).status();
      if (!engine.has_failed()) return;
      ASSERT_TRUE(IsTheFault(opened)) << "fault " << count << ": " << opened;
    }
  }

  RandomCommands::Hints hints() {
    return {world_.store().state().revision, world_.store().state().compacted, world_.term};
  }
  // Leaves keys with several versions, deleted keys, and history that is compacted but still there.
  void WriteHistory() {
    while (hints().revision < Revision(25)) {
      ++world_.now_ms;
      world_.Apply(random_.Next(hints()).operation);
    }
    for (int i = 0; i < 12; ++i) world_.Put("hot", std::to_string(i));
    world_.Apply(CompactOp{Revision(12)});
  }
  static std::string TextOf(const KeyValue& kv) {
    return EncodeOutcome({.answer = PutResult{.previous = kv}});
  }

  StoreWorld world_;
  RandomCommands random_{1};
};

INSTANTIATE_TEST_SUITE_P(Faults, FailingEngineTest,
                         testing::Values(EngineFault::Kind::kFailedCall,
                                         EngineFault::Kind::kUndecodableRecord,
                                         EngineFault::Kind::kLostValue));

TEST_P(FailingEngineTest, ACommandFailsOrHasItsUsualEffect) {
  WriteHistory();
  world_.Apply(SessionOpenOp{SessionId(1)});
  for (uint64_t sequence = 1; sequence <= 150; ++sequence) {
    Command command = random_.Next(hints());
    if (sequence % 2 == 0) command.origin = {SessionId(1), sequence, sequence};
    SweepCommand(command);
  }
}

TEST_P(FailingEngineTest, AFailedReadNeitherResetsACounterNorSparesADueKey) {
  world_.Put("next", "41");
  world_.Put("stock", "5");
  const TxnOp order{
      .compares = {{.keys = {.begin = "stock"}, .target = CompareTarget::kNumber, .number = 5},
                   {.keys = PrefixRange(""), .target = CompareTarget::kCount, .number = 2}},
      .success = {AddOp{.key = "stock", .delta = -1}, AddOp{.key = "next", .delta = 1},
                  PutOp{.key = "a/order", .value = "v", .ttl_ms = 1},
                  PutOp{.key = "b/order", .value = "v", .ttl_ms = 1}}};
  EXPECT_EQ(SweepCommand({.operation = order}), KvError::kNone);
  EXPECT_EQ(world_.Get("next"), "42");
  EXPECT_EQ(world_.Get("b/order"), "v");
  EXPECT_EQ(SweepCommand({.operation = ExpireKeysOp()}), KvError::kNone);
  EXPECT_EQ(world_.Get("b/order"), "(none)");
}

TEST_P(FailingEngineTest, AFailedReadOfALeasesKeysGrantsNoPermission) {
  const LeaseId lease(1);
  world_.Apply(LeaseGrantOp{.id = lease, .ttl_s = 60});
  for (const char* key : {"a", "b", "secret"}) world_.Put(key, "value", lease);
  const Permission permission{PermissionKind::kReadWrite, {.begin = "a", .end = "c"}};
  for (const AuthOp& op : std::vector<AuthOp>{
           {.action = AuthAction::kUserAdd, .user = "root"},
           {.action = AuthAction::kUserGrantRole, .user = "root", .role = "root"},
           {.action = AuthAction::kUserAdd, .user = "ann"},
           {.action = AuthAction::kRoleAdd, .role = "some"},
           {.action = AuthAction::kRoleGrantPermission, .role = "some", .permission = permission},
           {.action = AuthAction::kUserGrantRole, .user = "ann", .role = "some"},
           {.action = AuthAction::kEnable}}) {
    ASSERT_EQ(world_.Apply(op).error, KvError::kNone);
  }
  const Origin ann{.user = "ann", .auth_revision = world_.store().auth().revision()};
  const PutOp put{.key = "a", .lease = lease};
  const TxnOp txn{.success = {NestedTxn{{TxnOp{.failure = {put}}}}}};
  const LeaseRevokeOp revoke{.ids = {lease}};
  for (const Operation& operation : std::vector<Operation>{put, txn, revoke}) {
    EXPECT_EQ(SweepCommand({ann, operation}), KvError::kPermissionDenied);
  }
  EXPECT_EQ(SweepCommand({Origin::OfCluster(), revoke}), KvError::kNone);
}

TEST_P(FailingEngineTest, AStandbyCopiesAWholeUpdateOrNothing) {
  const auto copy = [&](SourceUpdate update, size_t part_bytes) {
    update.source_id = 7;
    update.after = hints().revision;
    update.through = update.changes.empty() ? update.after : update.changes.back().mod;
    for (CopyOp& part : EncodeUpdate(update, part_bytes)) {
      EXPECT_EQ(SweepCommand({.operation = std::move(part)}), KvError::kNone);
    }
  };
  world_.Apply(SessionOpenOp{SessionId(1)});  // the first batch of a store has more records
  // The parts have no format of their own; their checksum refuses the update.
  const size_t part_bytes = GetParam() == EngineFault::Kind::kFailedCall ? 20 : SIZE_MAX;
  copy({.changes = {{"a", "1", Revision(2), Revision(2), 1, LeaseId(1)},
                    {"b", "1", Revision(3), Revision(3), 1}},
        .leases = {{LeaseId(1), 60}, {LeaseId(2), 60}},
        .is_loading = true},
       SIZE_MAX);
  copy({.changes = {{"a", "2", Revision(2), Revision(4), 2, LeaseId(1)},
                    {.key = "b", .mod = Revision(5)},
                    {"c", "1", Revision(6), Revision(6), 1}},
        .has_all_leases = true},
       part_bytes);
  SweepOpen();
  EXPECT_EQ(SweepCommand({.operation = PromoteOp()}), KvError::kNone);
}

TEST_P(FailingEngineTest, AStoreDoesNotOpenWithAPartOfItsState) {
  world_.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  world_.Apply(SessionOpenOp{SessionId(1)});
  world_.Apply(PutOp{.key = "a"}, {.session = SessionId(1), .sequence = 1});
  world_.Apply(AuthOp{.action = AuthAction::kUserAdd, .user = "ann"});
  world_.Apply(AuthOp{.action = AuthAction::kRoleAdd, .role = "some"});
  world_.Apply(ArchiveRecord{.serial = 1, .body = "body"});
  world_.Apply(AlarmOp{.raise = true});
  world_.Apply(FenceOp{.fence = Fence::kWrites, .target_id = 7});
  SweepOpen();
}

TEST_P(FailingEngineTest, AReadFailsOrIsComplete) {
  WriteHistory();
  for (int i = 0; i < 60; ++i) {
    const RangeRequest range = random_.NextRange(hints());
    Sweep("range " + std::to_string(i), [&](Store* store) -> Result<std::string> {
      KEEL_ASSIGN_OR_RETURN(RangeResult result, store->view()->Range(range));
      return EncodeOutcome({.answer = TxnResult{.results = {std::move(result)}}});
    });
    const TxnOp txn = random_.NextReadTxn(hints());
    if (ValidateTxn(txn, {}) != KvError::kNone) continue;
    Sweep("transaction " + std::to_string(i), [&](Store* store) -> Result<std::string> {
      KEEL_ASSIGN_OR_RETURN(const Outcome outcome, ReadTxn(*store->view(), txn, 0));
      return EncodeOutcome(outcome);
    });
  }
  Sweep("hash", [](Store* store) -> Result<std::string> {
    KEEL_ASSIGN_OR_RETURN(const KeysHash hash, HashKeys(*store->view(), {}));
    return std::to_string(hash.hash);
  });
}

TEST_P(FailingEngineTest, AKeyMapThatCouldNotReadEverythingHidesNoKey) {
  WriteHistory();
  Sweep("start", [](Store* store) -> Result<std::string> {
    KEEL_ASSIGN_OR_RETURN(const auto started, Open(&store->engine()));
    KEEL_ASSIGN_OR_RETURN(RangeResult first,
                          started->view()->Range({.keys = PrefixRange(""), .limit = 3}));
    return EncodeOutcome({.answer = TxnResult{.results = {std::move(first)}}});
  });
}

TEST_P(FailingEngineTest, NoCacheIsFilledWithAPartOfTheKeys) {
  WriteHistory();
  Sweep("caches", [](Store* store) -> Result<std::string> {
    KEEL_RETURN_IF_ERROR(store->view()->FillKeyCache("", 100).status());
    const RangeRequest count{.keys = PrefixRange(""), .count_only = true};
    KEEL_ASSIGN_OR_RETURN(const RangeResult all, store->view()->Range(count));
    KEEL_ASSIGN_OR_RETURN(const RangeResult one, store->view()->Range({.keys = {.begin = "hot"}}));
    return std::to_string(all.count) + TextOf(one.kvs.at(0));
  });
}

// The watcher pulls again after a failure, so it must get every event exactly once.
TEST_P(FailingEngineTest, AWatcherMissesNoEvent) {
  struct Listener final : WatchListener {
    void OnReady(WatcherId /*watcher*/) override {}
  } listener;
  WriteHistory();
  // The ring has these two, but only the engine has the version before the second one.
  const Revision last = hints().revision;
  const EventView newest[] = {{.kv = {.key = "new", .mod = last.Prev()}},
                              {.kv = {.key = "hot", .mod = last}, .previous = last.Prev().Prev()}};
  Sweep("watch", [&](Store* store) -> Result<std::string> {
    WatchHub hub({.history_bytes_max = 100'000}, last.Prev().Prev());
    const WatcherId old = hub.Add(
        {.keys = PrefixRange(""), .start = store->state().compacted, .previous = true}, &listener);
    const WatcherId recent = hub.Add({.keys = PrefixRange(""), .previous = true}, &listener);
    hub.Publish(newest);
    std::string text;
    while (!hub.PositionOf(old).synced) {
      const WatcherId id = hub.PositionOf(recent).synced ? old : recent;
      Result<Pulled> pulled = hub.Pull(id, *store->view(), 500);
      if (!pulled.ok()) pulled = hub.Pull(id, *store->view(), 500);
      KEEL_RETURN_IF_ERROR(pulled.status());
      for (const WatchedRevision& watched : pulled->revisions) {
        for (size_t i = 0; i < watched.picked.size(); ++i) {
          text += TextOf(CopyOf(watched.revision.events[watched.picked[i]].kv));
          if (watched.previous[i] != nullptr) text += TextOf(CopyOf(*watched.previous[i]));
        }
      }
    }
    return text;
  });
}

TEST_P(FailingEngineTest, AHistoryFailsOrIsComplete) {
  WriteHistory();
  for (const size_t records_max : {size_t{0}, SIZE_MAX}) {
    Sweep("page", [&](Store* store) -> Result<std::string> {
      const auto view = store->view();
      ChangePageReader reader(*view, {.keys = PrefixRange(""),
                                      .start = {view->revision()},
                                      .after = view->compacted(),
                                      .changes_max = 16,
                                      .records_max = records_max,
                                      .index_entries_max = records_max == 0 ? SIZE_MAX : 1});
      while (!reader.done()) KEEL_RETURN_IF_ERROR(reader.Step().status());
      std::string text;
      for (const PastChange& change : reader.changes()) {
        text += change.key + std::to_string(change.origin.time_ms);
        for (const auto& side : {change.before, change.after})
          text += side ? TextOf(side->kv) : "-";
      }
      return text;
    });
  }
  Sweep("time", [&](Store* store) -> Result<std::string> {
    KEEL_ASSIGN_OR_RETURN(const Revision at,
                          FindRevisionAt(*store->view(), Revision(12), world_.now_ms - 3, {}));
    return std::to_string(at.value());
  });
  Sweep("copy", [](Store* store) -> Result<std::string> {
    std::string text;
    const auto add = [&](const KeyValue& version, uint32_t /*sub*/) {
      text += TextOf(version);
      return Status();
    };
    HistoryReader reader(store->view(), {});
    while (!reader.done()) KEEL_RETURN_IF_ERROR(reader.Step(add));
    return text;
  });
}

TEST_P(FailingEngineTest, ACompactionThatCannotReadDeletesNothing) {
  WriteHistory();
  for (bool is_done = false; !is_done;) {
    const auto step = [&](Engine* engine) {
      return Compactor(engine, {.one_in = 2, .slots = 2}).Step(hints().compacted, 4);
    };
    Sweep("compaction", [&](Store* store) -> Result<std::string> {
      KEEL_RETURN_IF_ERROR(step(&store->engine()).status());
      return std::string();
    });
    is_done = step(&world_.engine()).value();
  }
}

TEST_P(FailingEngineTest, ASnapshotFailsOrIsComplete) {
  WriteHistory();
  Sweep("restore", [](Store* store) -> Result<std::string> {
    KEEL_RETURN_IF_ERROR(MakeRestored(&store->engine(), {}));
    return std::string();
  });
  // The reader copies most kinds of records without decoding them.
  if (GetParam() == EngineFault::Kind::kUndecodableRecord) return;
  Sweep("snapshot", [](Store* store) -> Result<std::string> {
    SnapshotReader reader(store->view(), {.chunk_bytes = 500});
    for (std::string text;;) {
      Result<std::string> chunk = reader.Next();
      if (!chunk.ok()) chunk = reader.Next();
      KEEL_RETURN_IF_ERROR(chunk.status());
      if (chunk->empty()) return text;
      text += *chunk;
    }
  });
}

// The checksums are right, so only a faulty sender can have made these snapshots.
TEST(SnapshotInstaller, RefusesChunksThatMakeNoStore) {
  const std::string header = EncodeHeaderBody({Index(5), Term(1), Revision(3)});
  const auto records = [](const std::vector<SnapshotRecord>& all) {
    std::string chunk = BeginRecords(0);
    for (const SnapshotRecord& record : all) AppendRecord(&chunk, record);
    return chunk.substr(kChunkHeaderBytes);
  };
  const std::string state_key = layout::NameKey(Family::kState, kStateName);
  const std::vector<std::pair<std::vector<std::string>, std::string>> snapshots = {
      {{EncodeEndBody(0)}, "the header must be first"},
      {{header, header}, "the header must be first"},
      {{header, EncodeEndBody(0), records({{"a", ""}})}, "and the end last"},
      {{header, "\x7f"}, "chunk cannot be decoded"},
      {{header, records({{"a", ""}}), EncodeEndBody(2)}, "are missing"},
      {{header, records({{"b", ""}}), records({{"a", ""}})}, "are out of order"},
      {{header, records({{layout::DataKey("a", Revision(2)), "\xff"}})}, "a version in a snapshot"},
      {{header, EncodeEndBody(0)}, "do not match its header"},
      {{header, records({{state_key, EncodeState({})}}), EncodeEndBody(1)},
       "do not match its header"}};
  for (const auto& [bodies, error] : snapshots) {
    const auto activate = [] { return Internal("the snapshot has replaced the store"); };
    SnapshotInstaller installer({.engine = std::make_unique<MemoryEngine>(), .activate = activate});
    uint64_t chain = 0;
    for (const std::string& body : bodies) (void)installer.Add(SealChunk(body, &chain));
    const Status finished = installer.Finish().status();
    EXPECT_EQ(finished.code(), Code::kDataLoss) << error;
    EXPECT_NE(finished.message().find(error), std::string_view::npos) << finished;
  }
}

}  // namespace
}  // namespace keel::kv
