// Helpers for tests of backup files: a small store, its snapshot as the server streams it, and
// snapshot files on a simulated disk. One thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/crypto/crypt.h"
#include "kv/snapshot/snapshot_reader.h"
#include "server/backup/part_file.h"
#include "server/backup/snapshot_check.h"
#include "server/backup/snapshot_reader.h"
#include "server/backup/snapshot_writer.h"
#include "tests/support/kv/store_world.h"

namespace keel::backup {

inline constexpr char kSnapshotPath[] = "/saved.keel";

inline std::vector<std::string> ChunksOf(std::shared_ptr<const kv::ReadView> view) {
  kv::SnapshotReader reader(std::move(view), {.chunk_bytes = 400});
  std::vector<std::string> chunks;
  while (true) {
    auto chunk = reader.Next();
    KEEL_CHECK(chunk.ok()) << chunk.status();
    if (chunk->empty()) return chunks;
    chunks.push_back(*std::move(chunk));
  }
}

inline void FillStore(kv::StoreWorld* world) {
  world->Apply(kv::LeaseGrantOp{.id = kv::LeaseId(7), .ttl_s = 60});
  for (int i = 0; i < 60; ++i) {
    world->Put("k" + std::to_string(i % 20), "value " + std::to_string(i),
               kv::LeaseId(i % 3 * 7 % 14));
  }
  world->Apply(kv::DeleteRangeOp{.keys = {.begin = "k3", .end = {}}});
}

inline Result<std::unique_ptr<SnapshotWriter>> CreateSnapshot(
    FileSystem* files, const std::string& path, SnapshotWriter::Options options = {}) {
  KEEL_ASSIGN_OR_RETURN(auto file, PartFile::Create(files, path));
  return std::make_unique<SnapshotWriter>(std::move(file), std::move(options));
}

inline Status SaveChunks(FileSystem* files, const std::vector<std::string>& chunks,
                         const std::string& key = {}, bool has_thread = false) {
  auto writer = CreateSnapshot(files, kSnapshotPath,
                               {.cluster_id = 11,
                                .member_id = 12,
                                .saved_ms = 13,
                                .keys = Keys::OfKeyFile(key),
                                .has_thread = has_thread});
  KEEL_RETURN_IF_ERROR(writer.status());
  for (const std::string& chunk : chunks) KEEL_RETURN_IF_ERROR((*writer)->AddChunk(chunk));
  return (*writer)->Complete();
}

inline void WriteBytes(FileSystem* files, const std::string& path, std::string_view bytes) {
  auto file = files->OpenAppendable(path, OpenMode::kCreateOrEmpty);
  KEEL_CHECK(file.ok()) << file.status();
  KEEL_CHECK((*file)->Append(bytes).ok());
  KEEL_CHECK((*file)->Sync().ok());
}

inline std::string ReadBytes(FileSystem* files, const std::string& path) {
  auto file = files->OpenReadable(path, AccessPattern::kSequential);
  KEEL_CHECK(file.ok()) << file.status();
  std::string bytes((*file)->SizeBytes().value(), '\0');
  KEEL_CHECK((*file)->ReadAt(0, {bytes.data(), bytes.size()}).ok());
  return bytes;
}

inline Result<SnapshotFindings> VerifyFile(FileSystem* files, const std::string& key = {}) {
  KEEL_ASSIGN_OR_RETURN(const auto source,
                        SnapshotFileReader::Open(
                            {.files = files, .path = kSnapshotPath, .keys = Keys::OfKeyFile(key)}));
  return CheckSnapshot(source.get(), nullptr);
}

}  // namespace keel::backup
