// Tests the first encryption of a data directory and the rotation of its key, with the real log and
// the real LevelDB, and with a crash at every disk operation.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "kv/engine/level_engine.h"
#include "server/storage/encryption/data_directory.h"
#include "server/storage/encryption/encrypted_files.h"
#include "server/storage/encryption/master_key.h"
#include "tests/sim/crash/enumerator.h"
#include "tests/sim/crash/wal_check.h"
#include "tests/unit/wal/log_contents.h"
#include "wal/log.h"
#include "wal/recovery.h"

namespace keel::encryption {
namespace {

constexpr std::string_view kSecret = "top secret";

DirectoryOptions KeysOf(char key, char previous_key = 0) {
  return {.data_directory = "/node",
          .key = std::string(key == 0 ? 0 : 32, key),
          .previous_key = std::string(previous_key == 0 ? 0 : 32, previous_key)};
}

// Payloads end with zeros, which the encryption may store in two forms.
std::string PayloadOf(uint64_t number) {
  return std::string(kSecret) + std::to_string(number) + std::string(900 + number % 16, '\0');
}

// A member's log and store, opened as keeld opens them. Each number is one entry and one key.
class OpenDirectory {
 public:
  explicit OpenDirectory(FileSystem* disk) : disk_(disk), files_(disk) {}

  Status Open(const DirectoryOptions& keys, uint64_t salt = 1) {
    KEEL_RETURN_IF_ERROR(CheckKeys(disk_, keys));
    for (const char* directory : {"/node", "/node/kv"}) {
      (void)disk_->CreateDirectory(directory);
      KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(DirectoryOf(directory)));
    }
    if (!keys.key.empty()) {
      KEEL_ASSIGN_OR_RETURN(
          PreparedDirectory prepared,
          PrepareDirectory(disk_, keys, [](const Progress&) { return Status(); }));
      files_.Enable(std::move(prepared.ring), EncryptedDirectories("/node"));
    }
    KEEL_ASSIGN_OR_RETURN(engine_, kv::LevelEngine::Open({.files = &files_,
                                                          .directory = "/node/kv/store-1",
                                                          .deterministic = true,
                                                          .compress = false}));
    wal::Collector collector;
    KEEL_ASSIGN_OR_RETURN(auto recovered, wal::Recover(&files_, crash::WalOptions(), &collector));
    if (recovered.report.damage) return DataLoss(recovered.report.damage->ToString());
    for (const wal::StoredEntry& entry : collector.contents().entries) {
      if (entry.payload != PayloadOf(entry.index.value())) return DataLoss("an entry differs");
    }
    KEEL_ASSIGN_OR_RETURN(
        log_, wal::Log::Begin(&files_, crash::WalOptions(), {std::move(recovered), salt}));
    return {};
  }

  Status WriteNext() {
    const Index index = log_->last().index.Next();
    const std::string payload = PayloadOf(index.value());
    const wal::EntryView entry = {.term = Term(1), .index = index, .payload = payload};
    KEEL_RETURN_IF_ERROR(log_->Append({&entry, 1}));
    kv::WriteBatch batch;
    batch.Put(std::to_string(index.value()), payload);
    KEEL_RETURN_IF_ERROR(engine_->Write(batch, index));
    KEEL_RETURN_IF_ERROR(engine_->Sync());
    // A compaction makes the log recycle its segments.
    if (index.value() % 5 != 0) return {};
    return log_->Compact({Index(index.value() - 2), Term(1)});
  }

  Status CheckHas(uint64_t count) {
    if (log_->last().index.value() < count) return DataLoss("the log has lost an entry");
    for (uint64_t number = 1; number <= count; ++number) {
      std::string value;
      KEEL_RETURN_IF_ERROR(engine_->Get(std::to_string(number), &value).status());
      if (value != PayloadOf(number)) return DataLoss("the store has lost a key");
    }
    return {};
  }

 private:
  FileSystem* const disk_;
  EncryptedFiles files_;
  std::unique_ptr<kv::LevelEngine> engine_;
  std::unique_ptr<wal::Log> log_;
};

std::string FindPlaintext(const simfs::Image& image) {
  for (const auto& [path, bytes] : image.files) {
    if (bytes->find(kSecret) != std::string::npos) return path;
  }
  return {};
}

Status StartAndWrite(FileSystem* disk, const DirectoryOptions& keys, int count) {
  OpenDirectory directory(disk);
  KEEL_RETURN_IF_ERROR(directory.Open(keys));
  for (int i = 0; i < count; ++i) KEEL_RETURN_IF_ERROR(directory.WriteNext());
  return {};
}

// Starts without a key, with a key, with a new key and the previous one, and with the new key
// alone.
class KeyChangesWorkload final : public crash::Workload {
 public:
  explicit KeyChangesWorkload(uint64_t seed) : prng_(seed) {}

  std::string Run(simfs::SimulatedFileSystem* disk) override {
    for (const DirectoryOptions& keys : {KeysOf(0), KeysOf('a'), KeysOf('b', 'a'), KeysOf('b')}) {
      keys_ = keys;
      ++expectation_;
      OpenDirectory directory(disk);
      Status status = directory.Open(keys, expectation_);
      for (uint64_t left = prng_.Between(6, 12); left > 0 && status.ok(); --left) {
        status = directory.WriteNext();
        ++written_;
        ++expectation_;
      }
      if (!status.ok()) return status.ToString();
    }
    return {};
  }

  std::string Check(const simfs::Image& image, uint64_t seed) override {
    if (keys_.key.empty()) return {};
    simfs::SimulatedFileSystem disk(image);
    OpenDirectory directory(&disk);
    Status status = directory.Open(keys_, seed);
    if (status.ok()) status = directory.CheckHas(written_);
    if (status.ok()) status = directory.WriteNext();
    if (!status.ok()) return status.ToString();
    const std::string path = FindPlaintext(disk.ImageAfter({.mode = simfs::LossMode::kEverything}));
    return path.empty() ? "" : path + " contains plaintext";
  }

  [[nodiscard]] uint64_t Expectation() const override { return expectation_; }

 private:
  Prng prng_;
  DirectoryOptions keys_;
  uint64_t written_ = 0;
  uint64_t expectation_ = 0;
};

TEST(EncryptedDirectory, SurvivesACrashAtEveryOperation) {
  const crash::WorkloadKind kind = {
      "key changes", [](uint64_t seed) { return std::make_unique<KeyChangesWorkload>(seed); }};
  crash::Tally tally;
  crash::Enumerate(kind, /*seed=*/1, {}, &tally);
  EXPECT_EQ(tally.reports, std::vector<std::string>());
  RecordProperty("images", std::to_string(tally.states.size()));
}

TEST(EncryptedDirectory, AStartMakesTheKeysOfAKilledStartDurable) {
  simfs::SimulatedFileSystem disk;
  ASSERT_EQ(StartAndWrite(&disk, KeysOf('a'), 1), Status::Ok());
  // This start dies between the rename of the new keys and the sync of their directory.
  disk.SetHook([](const simfs::Operation& operation) {
    const bool is_sync = operation.kind == simfs::OperationKind::kSyncDirectory;
    return is_sync ? simfs::Fault{.kind = simfs::Fault::Kind::kLost} : simfs::Fault();
  });
  ASSERT_TRUE(PrepareDirectory(&disk, KeysOf('b', 'a'), nullptr).ok());
  disk.SetHook(nullptr);
  ASSERT_TRUE(PrepareDirectory(&disk, KeysOf('b'), nullptr).ok());
  disk.Crash({.mode = simfs::LossMode::kEverything});
  EXPECT_EQ(CheckKeys(&disk, KeysOf('b')), Status::Ok());
}

TEST(EncryptedDirectory, TheLogStopsUsingTheOldDataKeyAfterARotation) {
  simfs::SimulatedFileSystem disk;
  ASSERT_EQ(StartAndWrite(&disk, KeysOf('a'), 40), Status::Ok());
  ASSERT_EQ(StartAndWrite(&disk, KeysOf('b', 'a'), 60), Status::Ok());
  EXPECT_EQ(CheckKeys(&disk, KeysOf('a')).code(), Code::kUnauthenticated);
  const KeyRing ring = ReadKeyRing(&disk, {"/node/keys", KeysOf('b').key}).value();
  ASSERT_EQ(ring.keys.size(), 2u);
  const std::vector<std::string> names = disk.List("/node/wal").value();
  for (const std::string& name : names) {
    if (!name.ends_with(".wal")) continue;
    const auto file = disk.OpenReadable("/node/wal/" + name, AccessPattern::kRandom).value();
    EXPECT_EQ(ReadHeader(*file).value()->key_id, ring.keys[1].id) << name;
  }
}

TEST(EncryptedDirectory, TheFirstEncryptionKeepsHardLinksAndContinuesAfterAFullDisk) {
  simfs::SimulatedFileSystem disk;
  ASSERT_EQ(StartAndWrite(&disk, KeysOf(0), 3), Status::Ok());
  const std::string segment = "/node/wal/" + disk.List("/node/wal").value().front();
  ASSERT_EQ(disk.Link({.from = segment, .to = "/node/kv/1.values"}), Status::Ok());
  const auto proceed = [](const Progress&) { return Status(); };
  disk.SetCapacity(disk.UsedBytes() + 5'000);
  EXPECT_EQ(PrepareDirectory(&disk, KeysOf('a'), proceed).status().code(),
            Code::kResourceExhausted);
  disk.SetCapacity(0);
  ASSERT_TRUE(PrepareDirectory(&disk, KeysOf('a'), proceed).ok());
  EXPECT_TRUE(disk.IsLinked("/node/kv/1.values").value());
  const simfs::Image image = disk.ImageNow();
  EXPECT_TRUE(*image.Find(segment) == *image.Find("/node/kv/1.values"));
  EXPECT_EQ(FindPlaintext(image), "");
}

TEST(EncryptedDirectory, DamagedOrMissingKeysAreNotTakenForAWrongKeyOrAPlainDirectory) {
  simfs::SimulatedFileSystem disk;
  ASSERT_EQ(StartAndWrite(&disk, KeysOf('a'), 1), Status::Ok());
  for (uint64_t bit = 0; bit < 8 * disk.SizeBytes("/node/keys").value(); bit += 7) {
    ASSERT_EQ(disk.FlipBit("/node/keys", bit), Status::Ok());
    ASSERT_EQ(CheckKeys(&disk, KeysOf('a')).code(), Code::kDataLoss) << bit;
    ASSERT_EQ(disk.FlipBit("/node/keys", bit), Status::Ok());
  }
  ASSERT_EQ(disk.Remove("/node/keys"), Status::Ok());
  EXPECT_EQ(CheckKeys(&disk, KeysOf('a')).code(), Code::kDataLoss);
  EXPECT_EQ(CheckKeys(&disk, KeysOf(0)).code(), Code::kDataLoss);
}

TEST(MasterKey, ACommandThatHangsIsKilled) {
  EXPECT_EQ(LoadKey(nullptr, {.command = "sleep 600", .command_timeout_ms = 20}).status().code(),
            Code::kDeadlineExceeded);
}

}  // namespace
}  // namespace keel::encryption
