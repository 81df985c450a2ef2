#include "wal/extent.h"

#include <gtest/gtest.h>

#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "server/storage/encryption/encrypted_files.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "wal/log.h"

namespace keel::wal {
namespace {

// The parameter says whether the log is encrypted.
class ExtentTest : public testing::TestWithParam<bool> {
 protected:
  ExtentTest() {
    encryption::KeyRing ring;
    EXPECT_EQ(ring.AddRandomKey(), Status::Ok());
    if (GetParam()) files_.Enable(std::move(ring), {"/wal"});
  }
  void Begin(uint64_t segment_bytes) {
    log_ = Log::Begin(&files_,
                      {.directory = "/wal", .member = NodeId(7), .segment_bytes = segment_bytes},
                      {.salt = 1})
               .value();
  }
  // Appends entries from `first` on, one in each batch.
  void Append(uint64_t first, uint64_t count, size_t size_bytes = 2'000) {
    const std::string payload(size_bytes, '.');
    for (uint64_t index = first; index < first + count; ++index) {
      const EntryView entry{.term = term_, .index = Index(index), .payload = payload};
      ASSERT_EQ(log_->Append({&entry, 1}), Status::Ok());
    }
  }
  std::vector<Extent> FindAll() {
    std::vector<Extent> all;
    while (auto next = log_->FindExtent(all.empty() ? Index() : all.back().last)) {
      all.push_back(*next);
    }
    return all;
  }
  // Runs `change` after another thread has opened the extent's file, and before it reads records.
  Status VerifyDuring(const Extent& extent, const std::function<void()>& change) {
    std::promise<void> has_opened;
    std::promise<void> has_changed;
    bool has_waited = false;
    disk_.SetHook([&, owner = std::this_thread::get_id()](const simfs::Operation& operation) {
      if (std::this_thread::get_id() != owner && operation.offset >= kFirstRecordOffset &&
          !std::exchange(has_waited, true)) {
        has_opened.set_value();
        has_changed.get_future().wait();
      }
      return simfs::Fault();
    });
    auto verified = std::async(std::launch::async, [&] { return VerifyExtent(extent); });
    has_opened.get_future().wait();
    change();
    has_changed.set_value();
    verified.wait();
    disk_.SetHook(nullptr);
    return verified.get();
  }

  simfs::SimulatedFileSystem disk_;
  encryption::EncryptedFiles files_{&disk_};
  std::unique_ptr<Log> log_;
  Term term_{1};
};

INSTANTIATE_TEST_SUITE_P(PlainAndEncrypted, ExtentTest, testing::Bool());

TEST_P(ExtentTest, DamageCostsOnlyTheEntriesUpToTheEndOfItsExtent) {
  Begin(2 << 20);
  Append(1, 150, 20'000);
  term_ = Term(2);
  Append(140, 100, 20'000);
  const std::vector<Extent> all = FindAll();
  ASSERT_EQ(all.back().last, Index(239));
  EXPECT_TRUE(all.front().is_closed && !all.back().is_closed);
  for (const Extent& extent : all) {
    EXPECT_LT(extent.end_offset - extent.offset, 1u << 20);
    EXPECT_EQ(VerifyExtent(extent), Status::Ok());
    ASSERT_EQ(disk_.FlipBit(extent.path, 8 * (extent.offset + 10'000)), Status::Ok());
    EXPECT_EQ(VerifyExtent(extent).code(), Code::kDataLoss);
    ASSERT_EQ(log_->Compact({extent.last, *log_->TermAt(extent.last)}), Status::Ok());
    for (const Extent& rest : FindAll()) EXPECT_EQ(VerifyExtent(rest), Status::Ok());
  }
}

TEST_P(ExtentTest, RecyclingDuringTheReadIsNoDamage) {
  Begin(32 << 10);
  Append(1, 20);
  const Extent extent = FindAll().front();
  const auto recycle = [&] {
    ASSERT_EQ(log_->Compact({Index(20), term_}), Status::Ok());
    const std::string spare = "/wal/" + SpareName(1);
    ASSERT_TRUE(disk_.Exists(spare).value());
    Append(21, 20);
    ASSERT_FALSE(disk_.Exists(spare).value());
  };
  EXPECT_EQ(VerifyDuring(extent, recycle), Status::Ok());
  EXPECT_EQ(VerifyExtent(extent), Status::Ok()) << "nor is a file that is gone";
}

TEST_P(ExtentTest, ASnapshotDuringTheReadIsNoDamage) {
  Begin(32 << 10);
  Append(1, 5);
  const auto install = [&] {
    ASSERT_EQ(log_->Reset({Index(100), term_}), Status::Ok());
    EXPECT_FALSE(log_->FindExtent(Index(3)).has_value());
    Append(101, 40);
  };
  EXPECT_EQ(VerifyDuring(FindAll().front(), install), Status::Ok());
  for (const Extent& extent : FindAll()) EXPECT_EQ(VerifyExtent(extent), Status::Ok());
}

TEST_P(ExtentTest, ReplacedEntriesAndASegmentThatAFullDiskHasCutAreNoDamage) {
  Begin(32 << 10);
  Append(1, 5);
  const auto replace = [&] {
    term_ = Term(2);
    Append(3, 1);
  };
  EXPECT_EQ(VerifyDuring(FindAll().front(), replace), Status::Ok());
  const Extent extent = FindAll().back();
  disk_.SetHook([](const simfs::Operation& operation) -> simfs::Fault {
    if (operation.kind != simfs::OperationKind::kWrite) return {};
    return {.kind = simfs::Fault::Kind::kPartial, .argument = 99, .status = ResourceExhausted("")};
  });
  const EntryView entry{.term = term_, .index = Index(4), .payload = "refused"};
  ASSERT_EQ(log_->Append({&entry, 1}).code(), Code::kResourceExhausted);
  disk_.SetHook(nullptr);
  Append(4, 1);
  EXPECT_EQ(VerifyExtent(extent), Status::Ok());
  for (const Extent& one : FindAll()) EXPECT_EQ(VerifyExtent(one), Status::Ok());
}

}  // namespace
}  // namespace keel::wal
