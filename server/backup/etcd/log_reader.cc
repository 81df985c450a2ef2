#include "server/backup/etcd/log_reader.h"

#include <algorithm>
#include <charconv>
#include <string_view>
#include <utility>

#include "base/checksum.h"
#include "base/coding.h"

namespace keel::backup {

namespace {

using etcdserverpb::WalRecord;

constexpr size_t kFrameHeaderBytes = 8;
constexpr size_t kDiskSectorBytes = 512;

// Returns the first index of a file named SEQUENCE-INDEX.wal, with 16 hexadecimal digits each.
Index FirstIndexOf(std::string_view name) {
  uint64_t index = 0;
  std::from_chars(name.data() + 17, name.data() + 33, index, 16);
  return Index(index);
}

// A crash leaves whole sectors unwritten, and etcd prepares its files with zeros.
bool HasEmptySector(std::string_view file, size_t begin, size_t end) {
  while (begin < end) {
    const size_t next = std::min(end, (begin / kDiskSectorBytes + 1) * kDiskSectorBytes);
    if (file.find_first_not_of('\0', begin) >= next) return true;
    begin = next;
  }
  return false;
}

class EtcdLogReader {
 public:
  EtcdLogReader(Index after, EtcdEntryFilter keeps_data)
      : after_(after), keeps_data_(std::move(keeps_data)) {}

  Status ReadFile(std::string_view file, bool is_last) {
    size_t at = 0;
    while (at + kFrameHeaderBytes <= file.size() && DecodeFixed64(file.data() + at) != 0) {
      const uint64_t header = DecodeFixed64(file.data() + at);
      const size_t record_bytes = header & (UINT64_MAX >> 8);
      const size_t begin = at + kFrameHeaderBytes;
      const size_t end = begin + record_bytes + (header >> 63 != 0 ? (header >> 56) & 7 : 0);
      const Status read = end > file.size() ? DataLoss("a record is cut off")
                                            : ReadRecord(file.substr(begin, record_bytes));
      if (!read.ok()) {
        const bool is_torn = is_last && end <= file.size() && HasEmptySector(file, begin, end) &&
                             IsEndOfLog(file, end);
        return is_torn ? Status() : read.WithContext("byte " + std::to_string(at));
      }
      at = end;
    }
    if (IsEndOfLog(file, at)) return {};
    return DataLoss("byte " + std::to_string(at) + ": records follow after zeros");
  }

  EtcdLog Take() { return std::move(log_); }

 private:
  static bool IsEndOfLog(std::string_view file, size_t at) {
    return file.find_first_not_of('\0', at) == std::string_view::npos;
  }

  Status ReadRecord(std::string_view bytes) {
    WalRecord record;
    if (!record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return DataLoss("a record cannot be decoded");
    }
    if (record.type() == WalRecord::CRC && !has_crc_) crc_ = record.crc();
    has_crc_ = true;
    crc_ = Crc32c(record.data(), crc_);
    if (crc_ != record.crc()) return DataLoss("a record does not match its checksum");
    if (record.type() == WalRecord::UNKNOWN || !WalRecord::Type_IsValid(record.type())) {
      return DataLoss("a record has an unknown type");
    }
    if (record.type() == WalRecord::ENTRY) return ReadEntry(record.data());
    if (record.type() == WalRecord::METADATA) {
      etcdserverpb::WalMetadata metadata;
      if (!metadata.ParseFromString(record.data())) return DataLoss("a header cannot be decoded");
      log_.member = metadata.member();
    }
    if (record.type() != WalRecord::STATE) return {};
    etcdserverpb::HardState state;
    if (!state.ParseFromString(record.data())) return DataLoss("a state cannot be decoded");
    log_.commit = Index(state.commit());
    return {};
  }

  Status ReadEntry(const std::string& bytes) {
    etcdserverpb::RaftEntry entry;
    if (!entry.ParseFromString(bytes)) return DataLoss("an entry cannot be decoded");
    // An entry replaces an earlier one with its index, and all that followed it.
    const uint64_t earlier = entry.index() - std::min(entry.index(), after_.value() + 1);
    if (earlier > log_.entries.size()) {
      return DataLoss("entry " + std::to_string(entry.index()) + " does not continue the database");
    }
    log_.entries.resize(earlier);
    if (entry.index() <= after_.value()) return {};
    // Unlike clear_data(), this frees the memory.
    if (keeps_data_ && !keeps_data_(entry)) std::string().swap(*entry.mutable_data());
    log_.entries.push_back(std::move(entry));
    return {};
  }

  const Index after_;
  const EtcdEntryFilter keeps_data_;
  EtcdLog log_;
  bool has_crc_ = false;
  uint32_t crc_ = 0;
};

Result<std::vector<std::string>> ListLogFiles(FileSystem* files, const std::string& directory) {
  Result<std::vector<std::string>> names = files->List(directory);
  if (names.ok()) {
    std::erase_if(*names,
                  [](const auto& name) { return name.size() != 37 || !name.ends_with(".wal"); });
    if (!names->empty()) return names;
  } else if (names.status().code() != Code::kNotFound) {
    return names;
  }
  return NotFound(directory +
                  " has no files of etcd's log: if etcd has run with --wal-dir, move them there");
}

}  // namespace

Result<std::string> ReadEtcdFile(FileSystem* files, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenReadable(path, AccessPattern::kSequential));
  KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, file->SizeBytes());
  std::string bytes(size_bytes, '\0');
  KEEL_RETURN_IF_ERROR(file->ReadAt(0, {bytes.data(), bytes.size()}).status());
  return bytes;
}

Result<Index> FindEtcdLogBase(FileSystem* files, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListLogFiles(files, directory));
  return Index(std::max<uint64_t>(FirstIndexOf(names.front()).value(), 1) - 1);
}

Result<EtcdLog> ReadEtcdLog(FileSystem* files, const std::string& directory, Index after,
                            const EtcdEntryFilter& keeps_data) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListLogFiles(files, directory));
  size_t first = names.size() - 1;
  while (first > 0 && FirstIndexOf(names[first]) > after) --first;
  EtcdLogReader reader(after, keeps_data);
  const std::string advice = "; restore another member or a snapshot";
  for (size_t i = first; i < names.size(); ++i) {
    const std::string path = directory + "/" + names[i];
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, ReadEtcdFile(files, path));
    if (const Status read = reader.ReadFile(bytes, i + 1 == names.size()); !read.ok()) {
      return DataLoss(path + " is damaged: " + std::string(read.message()) + advice);
    }
  }
  EtcdLog log = reader.Take();
  if (log.commit <= after + log.entries.size()) return log;
  return DataLoss(directory + " lacks the committed entries after " +
                  std::to_string(after.value() + log.entries.size()) + advice);
}

}  // namespace keel::backup
