// Tests EncryptedFiles on the simulated disk: against a plain model, with damaged headers, and
// below the workload of the log.
#include "server/storage/encryption/encrypted_files.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "base/prng.h"
#include "tests/sim/crash/enumerator.h"
#include "tests/sim/crash/key_stream_guard.h"
#include "tests/sim/crash/wal_workload.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "wal/format.h"

namespace keel::encryption {
namespace {

KeyRing FixedRing() { return {.keys = {{.id = 7, .secret = std::string(32, 'k')}}}; }

std::string ReadRange(const ReadableFile& file, uint64_t offset, size_t size_bytes) {
  std::string bytes(size_bytes, '?');
  bytes.resize(file.ReadAt(offset, bytes).value());
  return bytes;
}

Result<std::string> ReadAll(FileSystem* files, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenReadable(path, AccessPattern::kSequential));
  return ReadRange(*file, 0, file->SizeBytes().value());
}

Status WriteOne(WritableFile* file, uint64_t offset, std::string_view bytes) {
  return file->WriteAt(offset, {&bytes, 1});
}

class Encrypted : public testing::Test {
 protected:
  Encrypted() {
    KEEL_CHECK(disk_.CreateDirectory("/e").ok() && disk_.SyncDirectory("/").ok());
    files_.Enable(FixedRing(), {"/e"});
  }

  void Create(const std::string& path, std::string_view bytes) {
    KEEL_CHECK(files_.OpenAppendable(path, OpenMode::kCreateOrEmpty).value()->Append(bytes).ok());
  }

  // Returns random bytes with runs of zeros.
  std::string RandomContent(size_t size_bytes) {
    std::string bytes;
    while (bytes.size() < size_bytes) {
      const char byte = prng_.OneIn(3) ? '\0' : static_cast<char>(prng_.Next());
      bytes.append(prng_.Between(1, 30), byte);
    }
    return bytes.substr(0, size_bytes);
  }

  void ExpectContent(const ReadableFile& file, const std::string& model) {
    ASSERT_EQ(file.SizeBytes().value(), model.size());
    ASSERT_EQ(ReadRange(file, 0, model.size() + 9), model);
    for (int i = 0; i < 20; ++i) {
      const size_t offset = prng_.Below(model.size() + 1);
      const size_t size_bytes = prng_.Below(prng_.OneIn(2) ? 12 : 300);
      ASSERT_EQ(ReadRange(file, offset, size_bytes), model.substr(offset, size_bytes)) << offset;
    }
  }

  Status ChangeInPlace(WritableFile* file, std::string* model) {
    const size_t offset = 8 * prng_.Below(1'200);
    const uint64_t choice = prng_.Below(10);
    if (choice == 0) {
      model->resize(offset);
      return file->Truncate(offset);
    }
    if (choice == 1) {
      model->resize(std::max(model->size(), offset));
      return file->Preallocate(offset);
    }
    const bool writes_zeros = choice == 2;
    const size_t at = writes_zeros ? offset / kFilePageBytes * kFilePageBytes : offset;
    const std::string bytes =
        writes_zeros ? std::string(kFilePageBytes, '\0') : RandomContent(8 * prng_.Between(1, 200));
    model->resize(std::max(model->size(), at + bytes.size()));
    model->replace(at, bytes.size(), bytes);
    if (writes_zeros) return file->WriteZeros(at, bytes.size());
    const std::string_view all = bytes;
    const std::string_view pieces[] = {all.substr(0, 3), all.substr(3)};
    return file->WriteAt(at, pieces);
  }

  simfs::SimulatedFileSystem disk_;
  EncryptedFiles files_{&disk_};
  Prng prng_{1};
};

TEST_F(Encrypted, AFileThatIsWrittenInPlaceAgreesWithTheModel) {
  auto file = files_.OpenWritable("/e/a", OpenMode::kCreateNew).value();
  ASSERT_EQ(files_.Link({.from = "/e/a", .to = "/e/link"}), Status::Ok());
  std::string model;
  for (int step = 0; step < 2'000 && !HasFailure(); ++step) {
    if (prng_.OneIn(10)) file = files_.OpenWritable("/e/a", OpenMode::kExisting).value();
    ASSERT_EQ(ChangeInPlace(file.get(), &model), Status::Ok());
    ExpectContent(*file, model);
    ExpectContent(*files_.OpenReadable("/e/link", AccessPattern::kRandom).value(), model);
  }
}

TEST_F(Encrypted, AnAppendedFileAgreesWithTheModel) {
  for (int step = 0; step < 1'000 && !HasFailure(); ++step) {
    std::string model;
    const auto file = files_.OpenAppendable("/e/a", OpenMode::kCreateOrEmpty).value();
    const auto reader = files_.OpenReadable("/e/a", AccessPattern::kRandom).value();
    for (int i = 0; i < 3; ++i) {
      const std::string bytes = RandomContent(prng_.Below(400));
      ASSERT_EQ(file->Append(bytes), Status::Ok());
      model += bytes;
    }
    ExpectContent(*reader, model);
    ASSERT_EQ(files_.SizeBytes("/e/a").value(), model.size());
    if (!prng_.OneIn(4)) continue;
    model.resize(prng_.Below(model.size() + 1));
    ASSERT_EQ(files_.OpenWritable("/e/a", OpenMode::kExisting).value()->Truncate(model.size()),
              Status::Ok());
    ExpectContent(*reader, model);
  }
}

TEST_F(Encrypted, EqualFilesDifferOnDiskAndOtherDirectoriesStayPlain) {
  const std::string text = "a secret of some length";
  for (const char* path : {"/e/a", "/e/b", "/elsewhere"}) Create(path, text);
  const std::string stored = ReadAll(&disk_, "/e/a").value().substr(kHeaderBytes);
  EXPECT_NE(stored, text);
  EXPECT_NE(stored, ReadAll(&disk_, "/e/b").value().substr(kHeaderBytes));
  EXPECT_EQ(ReadAll(&disk_, "/elsewhere").value(), text);
  EXPECT_EQ(files_.Rename({.from = "/elsewhere", .to = "/e/c"}).code(), Code::kInvalidArgument);
  EXPECT_EQ(files_.Link({.from = "/e/a", .to = "/c"}).code(), Code::kInvalidArgument);
}

TEST_F(Encrypted, OneCopyOfTheHeaderIsEnough) {
  Create("/e/a", "content");
  for (uint64_t byte = 0; byte < kHeaderBytes; ++byte) {
    ASSERT_EQ(disk_.FlipBit("/e/a", byte * 8 + byte % 8), Status::Ok());
    const Result<std::string> read = ReadAll(&files_, "/e/a");
    ASSERT_TRUE(read.ok() && *read == "content") << byte;
    ASSERT_EQ(disk_.FlipBit("/e/a", byte * 8 + byte % 8), Status::Ok());
  }
}

TEST_F(Encrypted, AFileWithTwoDamagedCopiesOrAnotherKeyIsRefused) {
  for (uint64_t byte = 0; byte < 48; ++byte) {
    Create("/e/a", "content");
    ASSERT_EQ(disk_.FlipBit("/e/a", byte * 8), Status::Ok());
    ASSERT_EQ(disk_.FlipBit("/e/a", (kHeaderBytes / 2 + byte) * 8), Status::Ok());
    EXPECT_EQ(ReadAll(&files_, "/e/a").status().code(), Code::kDataLoss);
    EXPECT_EQ(files_.OpenWritable("/e/a", OpenMode::kExisting).status().code(), Code::kDataLoss);
  }
  Create("/e/a", "content");
  files_.Enable({.keys = {{.id = 8, .secret = std::string(32, 'k')}}}, {"/e"});
  EXPECT_EQ(ReadAll(&files_, "/e/a").status().code(), Code::kDataLoss);
}

TEST_F(Encrypted, WritesThatTheFormatCannotHoldAreRefused) {
  const auto file = files_.OpenWritable("/e/a", OpenMode::kCreateNew).value();
  ASSERT_EQ(file->Preallocate(64), Status::Ok());
  EXPECT_EQ(WriteOne(file.get(), 4, "1234").code(), Code::kInvalidArgument);
  EXPECT_EQ(WriteOne(file.get(), 8, "1234").code(), Code::kInvalidArgument);
  EXPECT_EQ(file->Truncate(7).code(), Code::kInvalidArgument);
  EXPECT_FALSE(files_.OpenAppendable("/e/a", OpenMode::kExisting).ok());
  Create("/e/b", "12345678");
  const auto appended = files_.OpenWritable("/e/b", OpenMode::kExisting).value();
  EXPECT_EQ(WriteOne(appended.get(), 0, "87654321").code(), Code::kInvalidArgument);
  EXPECT_EQ(appended->Truncate(16).code(), Code::kInvalidArgument);
}

TEST_F(Encrypted, WritingTheSameBytesAgainChangesNothingOnDisk) {
  const std::string record = "12345678" + std::string(8, '\0');
  ASSERT_EQ(WriteOne(files_.OpenWritable("/e/a", OpenMode::kCreateNew).value().get(), 0,
                     record + "abcdefgh"),
            Status::Ok());
  const std::string before = ReadAll(&disk_, "/e/a").value();
  ASSERT_EQ(WriteOne(files_.OpenWritable("/e/a", OpenMode::kExisting).value().get(), 0, record),
            Status::Ok());
  EXPECT_TRUE(ReadAll(&disk_, "/e/a").value() == before);
}

TEST_F(Encrypted, ACrashNeverLeavesOldContentBehindANewHeader) {
  for (const char* path : {"/e/a", "/e/b"}) {
    const auto file = files_.OpenWritable(path, OpenMode::kCreateNew).value();
    ASSERT_TRUE(WriteOne(file.get(), 0, "12345678").ok() && file->Sync().ok());
  }
  ASSERT_EQ(disk_.SyncDirectory("/e"), Status::Ok());
  disk_.SetHook([&](const simfs::Operation&) {
    for (const simfs::Loss& loss : disk_.Losses({.seeds = 10})) {
      const simfs::Image image = disk_.ImageAfter(loss);
      simfs::SimulatedFileSystem after(image);
      EncryptedFiles files(&after);
      files.Enable(FixedRing(), {"/e"});
      for (const auto& [path, bytes] : image.files) {
        const std::string content = ReadAll(&files, path).value();
        const bool has_old_name = path == "/e/a" || path == "/e/b";
        EXPECT_TRUE(!has_old_name || content.empty() || content == "12345678")
            << path << " after " << loss.ToString();
      }
    }
    return simfs::Fault();
  });
  ASSERT_TRUE(files_.OpenAppendable("/e/a", OpenMode::kCreateOrEmpty).ok());
  const std::string spare = "/e/" + wal::SpareName(1);
  ASSERT_EQ(files_.Rename({.from = "/e/b", .to = spare}), Status::Ok());
  ASSERT_EQ(files_.Rename({.from = spare, .to = "/e/c"}), Status::Ok());
}

// Runs the workload of the log on encrypted files, and lets it check the decrypted images. The run
// also fails if a key stream is used twice.
class EncryptedWalWorkload final : public crash::Workload {
 public:
  explicit EncryptedWalWorkload(crash::WalWorkloadOptions options) : options_(options) {}

  std::string Run(simfs::SimulatedFileSystem* disk) override {
    guard_ = std::make_unique<crash::KeyStreamGuard>(disk);
    files_ = std::make_unique<EncryptedFiles>(guard_.get());
    files_->Enable(FixedRing(), {"/node/wal"});
    options_.log_files = files_.get();
    workload_ = std::make_unique<crash::WalWorkload>(options_);
    if (std::string wrong = workload_->Run(disk); !wrong.empty()) return wrong;
    return guard_->bytes_seen() == 0 ? "nothing was encrypted" : guard_->reuse();
  }
  simfs::Fault OnOperation(const simfs::Operation& operation) override {
    return workload_->OnOperation(operation);
  }
  std::string Check(const simfs::Image& image, uint64_t seed) override {
    simfs::SimulatedFileSystem disk(image);
    EncryptedFiles files(&disk);
    files.Enable(FixedRing(), {"/node/wal"});
    simfs::Image decrypted = image;
    for (const auto& [path, bytes] : image.files) {
      Result<std::string> content = ReadAll(&files, path);
      if (!content.ok()) return content.status().ToString();
      decrypted.Replace(path, std::move(*content));
    }
    return workload_->Check(decrypted, seed);
  }
  [[nodiscard]] uint64_t Expectation() const override { return workload_->Expectation(); }

 private:
  crash::WalWorkloadOptions options_;
  std::unique_ptr<crash::KeyStreamGuard> guard_;
  std::unique_ptr<EncryptedFiles> files_;
  std::unique_ptr<crash::WalWorkload> workload_;
};

TEST(EncryptedLog, SurvivesACrashAtEveryOperation) {
  const crash::WorkloadKind kind = {
      "encrypted wal", [](uint64_t seed) {
        return std::make_unique<EncryptedWalWorkload>(crash::WalWorkloadOptions{.seed = seed});
      }};
  crash::Tally tally;
  for (uint64_t seed = 1; seed <= 3; ++seed) crash::Enumerate(kind, seed, {}, &tally);
  EXPECT_EQ(tally.reports, std::vector<std::string>());
  RecordProperty("images", std::to_string(tally.states.size()));
}

TEST(EncryptedLog, AgreesWithTheModelAndUsesNoKeyStreamTwiceUnderCrashesAndFullDisks) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    simfs::SimulatedFileSystem disk;
    EncryptedWalWorkload workload({.seed = seed, .steps = 200});
    disk.SetHook(
        [&](const simfs::Operation& operation) { return workload.OnOperation(operation); });
    ASSERT_EQ(workload.Run(&disk), "") << "seed " << seed;
  }
}

}  // namespace
}  // namespace keel::encryption
