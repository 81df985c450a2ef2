// Tests of how snapshots, hashes, the scrubber and the collector read the value files.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "kv/read/read_txn.h"
#include "kv/snapshot/history_reader.h"
#include "kv/snapshot/snapshot_reader.h"
#include "kv/store/preview.h"
#include "kv/store/scrubber.h"
#include "tests/support/kv/hash_keys.h"
#include "tests/support/kv/values_fixture.h"

namespace keel::kv {
namespace {

class BulkReadTest : public ValuesTest {
 protected:
  static constexpr uint64_t kOrders = 5'000;
  // The differences between the keys of consecutive orders.
  static constexpr uint64_t kAscending = 1;
  static constexpr uint64_t kScattered = 1'919;

  struct Reads {
    uint64_t count = 0;
    uint64_t bytes = 0;
    uint64_t not_prefetched = 0;
    size_t prefetched_max = 0;  // at one time
    std::set<std::tuple<std::string, uint64_t, uint64_t>> prefetched;
  };

  ~BulkReadTest() override { disk_.SetHook({}); }

  // Each row has 300 to 1,000 bytes. In the log, more than 512 bytes of small keys follow it.
  void LoadOrders(uint64_t stride, uint64_t orders = kOrders) {
    for (uint64_t order = 0; order < orders; ++order) {
      const std::string id = std::to_string(100'000 + order * stride % orders);
      const std::string row = id + std::string(294 + prng_.Next() % 700, 'r');
      row_bytes_ += row.size();
      TxnOp txn;
      txn.success.emplace_back(PutOp{.key = "orders/" + id, .value = row});
      for (const std::string& key :
           {"by-customer/" + id, "by-day/" + id, "orders/" + id + "/state", "unpaid/" + id}) {
        txn.success.emplace_back(PutOp{.key = key, .value = std::string(110, 'i')});
      }
      Apply(txn);
    }
  }
  void CountReads() {
    reads_ = {};
    disk_.SetPrefetchHook([this](const simfs::Operation& read) {
      reads_.prefetched.emplace(read.path, read.offset, read.size_bytes);
      reads_.prefetched_max = std::max(reads_.prefetched_max, reads_.prefetched.size());
    });
    disk_.SetHook([this](const simfs::Operation& read) {
      if (read.kind == simfs::OperationKind::kRead && read.path.ends_with(".values")) {
        ++reads_.count;
        reads_.bytes += read.size_bytes;
        reads_.not_prefetched +=
            1 - reads_.prefetched.erase({read.path, read.offset, read.size_bytes});
      }
      return simfs::Fault();
    });
  }
  void ExpectOneSweep() {
    EXPECT_LT(reads_.count, kOrders / 30);
    EXPECT_GE(reads_.bytes, row_bytes_);
    EXPECT_LT(reads_.bytes, 2 * row_bytes_);
    EXPECT_EQ(reads_.not_prefetched, 0u);
    EXPECT_TRUE(reads_.prefetched.empty());
  }
  static std::vector<std::string> ReadChunks(SnapshotReader* reader) {
    std::vector<std::string> chunks = {reader->Next().value()};
    while (!chunks.back().empty()) chunks.push_back(reader->Next().value());
    return chunks;
  }
  void ExpectSameSnapshot() {
    SnapshotReader reader(store_->view(), {});
    SnapshotReader expected(memory_.store().view(), {});
    EXPECT_TRUE(ReadChunks(&reader) == ReadChunks(&expected));
  }
  static std::vector<KeyValue> ReadHistory(Store* store) {
    std::vector<KeyValue> versions;
    const auto add = [&](const KeyValue& version, uint32_t /*sub*/) {
      versions.push_back(version);
      return Status();
    };
    HistoryReader reader(store->view(), {.memory_bytes_max = 2 << 20});
    while (!reader.done() && reader.Step(add).ok()) {
    }
    return versions;
  }
  Scrubber::Progress Scrub() {
    Scrubber::Progress sum;
    while (!sum.has_ended_pass) {
      const Scrubber::Progress step = scrubber_.Step(engine_.get()).value();
      EXPECT_LT(step.cost_bytes, 1u << 20);
      sum.cost_bytes += step.cost_bytes;
      sum.verified_bytes += step.verified_bytes;
      sum.damaged_values += step.damaged_values;
      sum.has_ended_pass = step.has_ended_pass;
    }
    return sum;
  }
  ValuePointer PointerOf(const std::string& key) {
    const auto at = engine_->Iterate({});
    at->Seek(layout::DataPrefix(key));
    DataRecord record;
    EXPECT_TRUE(DecodeData(at->value(), &record));
    return record.pointer;
  }
  void FailReadsOf(const std::string& path, uint64_t offset) {
    disk_.SetHook([path, offset](const simfs::Operation& read) -> simfs::Fault {
      if (read.path != path || offset - read.offset >= read.size_bytes) return {};
      return {.kind = simfs::Fault::Kind::kError, .status = DataLoss("Input/output error")};
    });
  }

  uint64_t row_bytes_ = 0;
  Reads reads_;
  Scrubber scrubber_;
};

TEST_F(BulkReadTest, SnapshotsAndHashesReadAscendingOrdersInOneSweep) {
  LoadOrders(kAscending);
  CountReads();
  ExpectSameSnapshot();
  ExpectOneSweep();
  CountReads();
  ExpectSameKeys();
  ExpectOneSweep();
}

TEST_F(BulkReadTest, TheHistoryIsReadInOneSweepWhateverTheKeysAre) {
  LoadOrders(kScattered);
  CountReads();
  const std::vector<KeyValue> versions = ReadHistory(store_.get());
  EXPECT_EQ(versions.size(), 5 * kOrders);
  EXPECT_TRUE(versions == ReadHistory(&memory_.store()));
  ExpectOneSweep();
}

TEST_F(BulkReadTest, ScatteredValuesArePrefetchedManyAtATime) {
  LoadOrders(kScattered);
  CountReads();
  ExpectSameSnapshot();
  EXPECT_LT(reads_.count, 3 * kOrders / 4);
  EXPECT_LT(reads_.bytes, kOrders * kFilePageBytes);
  EXPECT_EQ(reads_.not_prefetched, 0u);
  EXPECT_EQ(reads_.prefetched_max, 64u);
}

// Half of the places of the simulated disk are never cached.
TEST_F(BulkReadTest, APageOrManyGetsWaitForTheDiskOnceIn64Rows) {
  Apply(TableOp{.name = "t", .indexes = {{{"user"}}}});
  TxnOp gets;
  for (int i = 100; i < 230; ++i) {
    const std::string key = "t/" + std::to_string(i);
    Apply(PutOp{.key = key, .value = R"({"user":1,"note":")" + std::string(200 + i, 'x') + "\"}"});
    if (i < 200) gets.success.emplace_back(QueryOp{.keys = {.begin = key}});
  }
  const auto page = [](bool reverse, uint64_t limit) {
    return TxnOp{.success = {QueryOp{
                     .table = "t", .equal = R"({"user":1})", .reverse = reverse, .limit = limit}}};
  };
  for (const auto& [txn, waits_max] : {std::pair(page(false, 20), 1), std::pair(page(true, 20), 1),
                                       std::pair(page(true, 0), 3), std::pair(gets, 2)}) {
    const auto view = store_->view();
    TxnReader reader(*view, txn, 0);
    int waits = 0;
    for (; !reader.done(); waits += reader.awaits_disk() ? 1 : 0) ASSERT_TRUE(reader.Step().ok());
    EXPECT_GE(waits, 1);
    EXPECT_LE(waits, waits_max);
    EXPECT_TRUE(reader.TakeOutcome() == *ReadTxn(*memory_.store().view(), txn, 0));
  }
}

TEST_F(BulkReadTest, TheCountsOfAPreviewSearchEachChangedKeyOnce) {
  constexpr uint64_t kInserts = 200;
  Apply(TableOp{.name = "t", .indexes = {{{"a"}}}});
  TxnOp txn{.mode = TxnMode::kPreview};
  for (uint64_t i = 0; i < kInserts; ++i) {
    txn.success.emplace_back(InsertOp{.table = "t", .value = R"({"a":1})"});
    txn.success.emplace_back(QueryOp{.table = "t", .equal = R"({"a":1})", .count_only = true});
  }
  const auto view = store_->view();
  const uint64_t before = RecordsVisited();
  Preview preview(*view, std::move(txn), 64 << 20);
  while (!preview.done()) ASSERT_TRUE(preview.Step().ok());
  const Outcome outcome = preview.TakeOutcome();
  EXPECT_EQ(std::get<QueryResult>(std::get<TxnResult>(outcome.answer).results.back()).count,
            kInserts);
  EXPECT_LT(RecordsVisited() - before, 50 * kInserts);
}

TEST_F(BulkReadTest, TheRowsThatABatchChangesAreReadTogether) {
  LoadOrders(kAscending);
  store_->EnlargeKeyCache();
  Apply(TableOp{.name = "t", .indexes = {{{"state"}}}});
  const std::string row = R"({"state":"new","note":")" + std::string(300, 'x') + "\"}";
  std::vector<Operation> changes;
  for (int i = 0; i < 10; ++i) {
    const std::string id = std::to_string(i);
    for (const char* kind : {"t/updated", "t/put", "t/deleted"})
      Apply(PutOp{.key = kind + id, .value = row});
    changes.emplace_back(TxnOp{
        .success = {UpdateOp{.table = "t", .id = "updated" + id, .set = R"({"state":"paid"})"}}});
    changes.emplace_back(PutOp{.key = "t/put" + id, .value = "{}"});
    changes.emplace_back(TxnOp{.success = {DeleteRangeOp{{"t/deleted" + id}}}});
  }
  CountReads();
  ApplyBatch(changes);
  EXPECT_EQ(reads_.count, changes.size());
  EXPECT_EQ(reads_.prefetched_max, changes.size() - 1);
  EXPECT_EQ(reads_.not_prefetched, 1u);
  ExpectSameKeys();
}

TEST_F(BulkReadTest, AStepOfAHashReadsOnceAndItsMemoryIsBounded) {
  LoadOrders(kScattered);
  CountReads();
  const auto view = store_->view();
  KeysHasher hasher(*view, {});
  while (!hasher.done()) {
    reads_.count = reads_.bytes = 0;
    const size_t work_bytes = hasher.Step().value();
    ASSERT_LE(reads_.count, 1u);
    ASSERT_GE(work_bytes, reads_.bytes);
    ASSERT_LT(hasher.held_bytes(), 3u << 20);
  }
  EXPECT_GT(hasher.held_bytes(), 1u << 20);
}

TEST_F(BulkReadTest, ASnapshotResumesInsideAWindowAndBesideAValueThatExceedsOne) {
  LoadOrders(kScattered, 200);
  Apply(PutOp{.key = "orders/100100", .value = std::string(1'200'000, 'v')});
  Apply(DeleteRangeOp{{"orders/100050"}});
  SnapshotReader expected(memory_.store().view(), {.chunk_bytes = 10'000});
  SnapshotReader reader(store_->view(), {.chunk_bytes = 10'000});
  for (const std::string& chunk : ReadChunks(&expected)) {
    const uint64_t number = reader.next_chunk();
    ASSERT_TRUE(reader.Next().value() == chunk) << number;
    ASSERT_TRUE(reader.ResumeAt(number).ok());
    ASSERT_TRUE(reader.Next().value() == chunk) << number;
  }
}

TEST_F(BulkReadTest, TheCollectorJoinsItsReads) {
  LoadOrders(kAscending, 1'000);
  for (int id = 100'000; id < 101'000; id += 2)
    Apply(DeleteRangeOp{{"orders/" + std::to_string(id)}});
  Compact();
  CountReads();
  Collect(ValueCollector::Effort::kThorough);
  EXPECT_GT(reads_.bytes, row_bytes_ / 3);
  EXPECT_LT(reads_.count, 50u);
  ExpectSameKeys();
}

TEST_F(BulkReadTest, ABadSectorFailsOnlyTheValueInIt) {
  Load(40);
  const ValuePointer pointer = PointerOf("k20");
  FailReadsOf(values().PathOf(pointer.file), pointer.offset - 1);
  ExpectSameSnapshot();
  EXPECT_EQ(Scrub().damaged_values, 0u);
  EXPECT_EQ(ReadHistory(store_.get()).size(), 40u);
  EXPECT_EQ(values().damaged_reads(), 0u);

  FailReadsOf(values().PathOf(pointer.file), pointer.offset);
  const Status failure = HashKeys(*store_->view(), {}).status();
  EXPECT_EQ(failure.code(), Code::kDataLoss);
  EXPECT_NE(failure.message().find("offset " + std::to_string(pointer.offset)), std::string::npos);
  EXPECT_EQ(Scrub().damaged_values, 1u);
  EXPECT_EQ(RepairDamaged(), 1u);
  ExpectSameSnapshot();
}

TEST_F(BulkReadTest, TheScrubberVerifiesOrdersNearItsRate) {
  LoadOrders(kAscending);
  CountReads();
  const Scrubber::Progress pass = Scrub();
  EXPECT_GE(pass.verified_bytes, row_bytes_);
  EXPECT_LT(pass.cost_bytes, 2 * pass.verified_bytes);
  EXPECT_LT(reads_.count, kOrders / 30);
  EXPECT_EQ(reads_.prefetched_max, 0u) << "a prefetch would fill the kernel's cache";
}

TEST_F(BulkReadTest, TheScrubbersWindowGrowsForScatteredValues) {
  LoadOrders(kScattered);
  Scrub();
  const Scrubber::Progress pass = Scrub();
  EXPECT_GE(pass.verified_bytes, row_bytes_);
  EXPECT_LT(pass.cost_bytes, 2 * pass.verified_bytes);

  const ValuePointer pointer = PointerOf("orders/104000");
  ASSERT_TRUE(disk_.FlipBit(values().PathOf(pointer.file), 8 * pointer.offset).ok());
  EXPECT_EQ(Scrub().damaged_values, 1u);
  ASSERT_TRUE(scrubber_.Save(engine_.get()).ok());
  Open();
  EXPECT_EQ(Scrubber().Step(engine_.get())->damaged_values, 1u) << "a start begins at the damage";
}

TEST_F(BulkReadTest, FilesThatAreCollectedDuringAWindowOfTheScrubberAreNoDamage) {
  LoadOrders(kScattered);
  Scrub();
  for (CountReads(); reads_.count == 0;)
    ASSERT_FALSE(scrubber_.Step(engine_.get())->has_ended_pass);
  Apply(DeleteRangeOp{{"orders/100000", "orders/102500"}});
  Compact();
  Collect(ValueCollector::Effort::kThorough);
  EXPECT_LT(ValueFileBytes(), row_bytes_) << "the window keeps no file";
  EXPECT_EQ(Scrub().damaged_values, 0u);
  EXPECT_TRUE(FindKnownDamage(engine_.get()).ok());
}

}  // namespace
}  // namespace keel::kv
