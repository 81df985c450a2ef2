#include "kv/engine/level_repair.h"

#include <algorithm>
#include <map>
#include <optional>

#include "base/coding.h"
#include "base/magic.h"
#include "base/mutant.h"
#include "base/numbers.h"
#include "kv/engine/level_log.h"
#include "kv/engine/sstable_files.h"

namespace keel::kv {

namespace {

struct Listing {
  std::map<uint64_t, std::string> logs;
  std::vector<std::string> manifests;
  std::vector<std::string> leftovers;
  bool has_current = false;
  bool has_sstables = false;
};

Listing Sort(const std::vector<std::string>& names) {
  Listing listing;
  for (const std::string& name : names) {
    if (name == "CURRENT") listing.has_current = true;
    if (name.starts_with("MANIFEST-")) listing.manifests.push_back(name);
    if (name.ends_with(".dbtmp")) listing.leftovers.push_back(name);
    if (name.ends_with(".ldb") || name.ends_with(".sst")) listing.has_sstables = true;
    if (!name.ends_with(".log")) continue;
    const auto number = ParseNumber<uint64_t>(std::string_view(name).substr(0, name.size() - 4));
    if (number.has_value()) listing.logs.emplace(*number, name);
  }
  return listing;
}

// A flipped bit looks like a torn write, so the bytes that are cut may be needed for a rescue.
Status KeepTail(FileSystem* files, const TornTail& torn) {
  KEEL_ASSIGN_OR_RETURN(const std::string bytes, ReadWholeFile(files, torn.path));
  const std::string_view tail = std::string_view(bytes).substr(torn.offset);
  if (tail.find_first_not_of('\0') == std::string_view::npos) return {};
  const std::string directory = DirectoryOf(torn.path);
  const std::string path = directory + "/cut-" + torn.path.substr(torn.path.rfind('/') + 1) + "-" +
                           std::to_string(torn.offset);
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenAppendable(path, OpenMode::kCreateOrEmpty));
  KEEL_RETURN_IF_ERROR(file->Append(tail));
  KEEL_RETURN_IF_ERROR(file->Sync());
  KEEL_RETURN_IF_ERROR(file->Close());
  return files->SyncDirectory(directory);
}

Status CutTail(FileSystem* files, const TornTail& torn) {
  if (KEEL_MUTANT(kTornTailKept46)) return {};
  // A full disk is the usual cause of a torn write, and must not prevent the start.
  const Status kept = KeepTail(files, torn);
  if (!kept.ok() && kept.code() != Code::kResourceExhausted) return kept;
  KEEL_ASSIGN_OR_RETURN(auto file, files->OpenWritable(torn.path, OpenMode::kExisting));
  KEEL_RETURN_IF_ERROR(file->Truncate(torn.offset));
  KEEL_RETURN_IF_ERROR(file->Sync());
  return file->Close();
}

Status SyncFile(FileSystem* files, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenWritable(path, OpenMode::kExisting));
  KEEL_RETURN_IF_ERROR(file->Sync());
  return file->Close();
}

Status Damage(const std::string& path, uint64_t offset, std::string_view error_text) {
  return StoreDamage(path + " at offset " + std::to_string(offset) + ": " +
                     std::string(error_text));
}

// Reads a file in log format. A null `torn` means that a damaged end is an error; otherwise the
// damaged end is added to `torn`.
Result<std::vector<std::string>> ReadRecords(FileSystem* files, const std::string& path,
                                             std::vector<TornTail>* torn,
                                             size_t record_bytes_max = SIZE_MAX) {
  KEEL_ASSIGN_OR_RETURN(const std::string bytes, ReadWholeFile(files, path));
  LevelLogScan scan = ScanLevelLog(bytes, record_bytes_max);
  if (scan.good_bytes == bytes.size()) return std::move(scan.records);
  if (torn == nullptr) return Damage(path, scan.good_bytes, scan.error_text);
  torn->push_back({.path = path,
                   .offset = scan.good_bytes,
                   .cut_bytes = bytes.size() - scan.good_bytes,
                   .error_text = scan.error_text});
  return std::move(scan.records);
}

// A log record is a batch: the sequence number of its first operation, the count, and the
// operations.
constexpr size_t kBatchHeaderBytes = 12;

Status CheckJoin(const std::string& path, const std::vector<std::string>& records,
                 uint64_t* next_sequence, bool first) {
  for (const std::string& record : records) {
    if (record.size() < kBatchHeaderBytes) return Damage(path, 0, "a batch is too short");
    const uint64_t sequence = DecodeFixed64(record.data());
    const uint64_t count = DecodeFixed32(record.data() + 8);
    // The first log may begin with operations that are already in the SSTables.
    const bool joins = first ? sequence <= *next_sequence : sequence == *next_sequence;
    if (!joins) {
      return Damage(path, 0,
                    "batches are missing before sequence " + std::to_string(sequence) +
                        ", expected " + std::to_string(*next_sequence));
    }
    *next_sequence = sequence + count;
    first = false;
  }
  return Status::Ok();
}

Status CheckLogs(FileSystem* files, const std::string& directory, const Listing& listing,
                 const Manifest& manifest, std::vector<TornTail>* torn) {
  if (manifest.log_number != 0 && !listing.logs.contains(manifest.log_number)) {
    return Damage(directory + "/CURRENT", 0,
                  "log " + std::to_string(manifest.log_number) + " is missing");
  }
  uint64_t next_sequence = manifest.last_sequence + 1;
  bool first = true;
  for (const auto& [number, name] : listing.logs) {
    // This log was flushed before the crash, and only its removal was lost.
    if (number < manifest.log_number && number != manifest.previous_log_number) continue;
    const std::string path = directory + "/" + name;
    const bool newest = number == listing.logs.rbegin()->first;
    KEEL_ASSIGN_OR_RETURN(const auto records,
                          ReadRecords(files, path, newest ? torn : nullptr, kBatchHeaderBytes));
    KEEL_RETURN_IF_ERROR(CheckJoin(path, records, &next_sequence, first));
    first = first && records.empty();
  }
  return Status::Ok();
}

Status CheckStoreFormat(const std::string& directory, const Manifest& manifest) {
  if (manifest.comparator == magic::kStore) return {};
  if (manifest.comparator.starts_with("leveldb.")) return magic::RefusePrerelease(directory);
  return FailedPrecondition(directory + " has the format " + manifest.comparator +
                            ", but this version of Keel reads only " + magic::kStore +
                            ": run the version that wrote it");
}

// LevelDB writes the first MANIFEST and then CURRENT. A crash between the two leaves no data.
Result<LevelRepair> StartAfresh(FileSystem* files, const std::string& directory,
                                const Listing& listing) {
  if (listing.has_sstables || !listing.logs.empty() || listing.manifests.size() > 1) {
    return Damage(directory + "/CURRENT", 0, "the file is missing although the directory has data");
  }
  for (const auto& names : {listing.manifests, listing.leftovers}) {
    for (const std::string& name : names) {
      KEEL_RETURN_IF_ERROR(files->Remove(directory + "/" + name));
    }
  }
  return LevelRepair{.fresh = true, .torn = {}};
}

}  // namespace

Result<std::string> ReadWholeFile(FileSystem* files, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenReadable(path, AccessPattern::kSequential));
  KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, file->SizeBytes());
  std::string bytes(size_bytes, '\0');
  const auto read_bytes = file->ReadAt(0, std::span(bytes));
  if (!read_bytes.ok()) {
    return Status(read_bytes.status().code(),
                  path + ": cannot be read: " + std::string(read_bytes.status().message()) +
                      std::string(kReadAdvice));
  }
  bytes.resize(*read_bytes);
  return bytes;
}

Result<LevelRepair> PrepareLevelDirectory(FileSystem* files, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const auto names, files->List(directory));
  const Listing listing = Sort(names);
  if (!listing.has_current) return StartAfresh(files, directory, listing);
  KEEL_ASSIGN_OR_RETURN(const std::string current, ReadWholeFile(files, directory + "/CURRENT"));
  const std::string manifest_name = current.substr(0, current.find('\n'));
  const bool named = !current.empty() && current.back() == '\n' &&
                     std::find(listing.manifests.begin(), listing.manifests.end(), manifest_name) !=
                         listing.manifests.end();
  if (!named) return Damage(directory + "/CURRENT", 0, "it does not name a MANIFEST that exists");
  LevelRepair repair;
  const std::string manifest_path = directory + "/" + manifest_name;
  KEEL_ASSIGN_OR_RETURN(const auto edits, ReadRecords(files, manifest_path, &repair.torn));
  if (edits.empty()) return Damage(manifest_path, 0, "it has no readable record");
  Manifest manifest;
  for (const std::string& edit : edits) {
    if (!manifest.Apply(edit)) return Damage(manifest_path, 0, "a record cannot be decoded");
  }
  KEEL_RETURN_IF_ERROR(CheckStoreFormat(directory, manifest));
  for (const auto& [number, sstable] : manifest.sstables) {
    if (std::ranges::binary_search(names, SSTableName(number))) continue;
    return Damage(manifest_path, 0, "its SSTable " + SSTableName(number) + " is missing");
  }
  KEEL_RETURN_IF_ERROR(CheckLogs(files, directory, listing, manifest, &repair.torn));
  // Only now is it known that the rest is consistent. A damaged store stays as it is.
  for (const TornTail& torn : repair.torn) KEEL_RETURN_IF_ERROR(CutTail(files, torn));
  // A killed process leaves its log unsynced, and LevelDB begins the next before it drops that one.
  if (!listing.logs.empty()) {
    KEEL_RETURN_IF_ERROR(SyncFile(files, directory + "/" + listing.logs.rbegin()->second));
  }
  if (std::ranges::binary_search(names, std::string(kManifestDraftName))) {
    KEEL_RETURN_IF_ERROR(files->Remove(directory + "/" + std::string(kManifestDraftName)));
  }
  return repair;
}

}  // namespace keel::kv
