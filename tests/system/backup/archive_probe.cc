// Restores an archive to many points and prints the result of each, so that archive_test.py can
// compare them with its model.
//
// Usage: keel-archive-probe ARCHIVE-DIRECTORY SCRATCH-DIRECTORY
//
// Each line on standard input names a point: "time MS", "revision N" or "latest". The line "times"
// asks for the time of every entry. The program prints one line of JSON for each. Keys and values
// must be printable.
#include <filesystem>
#include <iostream>
#include <string>

#include "backup/archive/archive_reader.h"
#include "backup/archive/find.h"
#include "backup/store/directory_store.h"
#include "base/fs/posix_file_system.h"
#include "base/numbers.h"
#include "kv/engine/level_engine.h"
#include "kv/snapshot/store_directory.h"
#include "kv/store/store.h"
#include "net/io/system_clock.h"
#include "server/restore/archive_restore.h"

namespace keel {
namespace {

std::string QuoteValue(const std::string& text) { return "\"" + text + "\""; }

class Probe {
 public:
  Probe(backup::ObjectStore* archive, std::string scratch)
      : archive_(archive), scratch_(std::move(scratch)) {}

  std::string Answer(const std::string& line) {
    if (line == "times") return Times();
    const size_t space = line.find(' ');
    const auto number = ParseNumber<uint64_t>(
        space == std::string::npos ? "0" : std::string_view(line).substr(space + 1));
    if (!number.has_value()) return Error("invalid number: " + line);
    restore::Target target;
    if (line.starts_with("time")) {
      target = {.kind = restore::Target::Kind::kTime, .time_ms = *number};
    } else if (line.starts_with("revision")) {
      target = {.kind = restore::Target::Kind::kRevision, .revision = Revision(*number)};
    }
    return Point(target);
  }

 private:
  static std::string Error(const std::string& words) {
    std::string clean;
    for (const char c : words) clean += c == '"' || c == '\\' || c < ' ' ? '\'' : c;
    return "{\"error\":" + QuoteValue(clean) + "}";
  }

  std::string Point(const restore::Target& target) {
    const std::string path = scratch_ + "/point";
    const auto point = restore::RestoreArchive({.member = {.files = &files_,
                                                           .clock = &clock_,
                                                           .name = "a",
                                                           .data_dir = path,
                                                           .initial_cluster = "a=http://h:1",
                                                           .token = "probe"},
                                                .archive = archive_,
                                                .target = target});
    if (!point.ok()) return Error(point.status().ToString());
    std::string text = "{\"revision\":" + std::to_string(point->old_revision.value()) +
                       ",\"index\":" + std::to_string(point->index.value()) +
                       ",\"timeMs\":" + std::to_string(point->time_ms) +
                       ",\"entries\":" + std::to_string(point->entries) + ",\"keys\":{" +
                       Keys(path) + "}}";
    std::filesystem::remove_all(path);
    return text;
  }

  std::string Keys(const std::string& path) {
    std::string text;
    const auto directory = kv::StoreDirectory::Open(&files_, path + "/kv");
    if (!directory.ok()) return {};
    const auto engine = kv::LevelEngine::Open({.files = &files_, .directory = directory->active()});
    if (!engine.ok()) return {};
    const auto store = kv::Store::Open({.engine = engine->get()});
    if (!store.ok()) return {};
    const auto all = (*store)->view()->Range({.keys = kv::PrefixRange("")});
    for (const kv::KeyValue& one : all->kvs) {
      text += (text.empty() ? "" : ",") + QuoteValue(one.key) + ":" + QuoteValue(one.value);
    }
    return text;
  }

  std::string Times() {
    const auto objects = archive_->List();
    if (!objects.ok()) return Error(objects.status().ToString());
    const backup::Catalogue catalogue = backup::Catalogue::Of(*objects);
    if (catalogue.bases.empty()) return Error("the archive contains no base");
    const backup::BaseObject& base = catalogue.bases.front();
    const auto chain = catalogue.ChainBehind(base.index);
    std::string text;
    for (const backup::SegmentObject& object : chain) {
      const auto bytes = archive_->Get(object.name);
      if (!bytes.ok()) return Error(bytes.status().ToString());
      const auto segment = backup::OpenSegment({.name = object.name, .bytes = *bytes, .key = {}});
      if (!segment.ok()) return Error(segment.status().ToString());
      for (const backup::ArchivedEntry& entry : segment->entries) {
        text += (text.empty() ? "" : ",") + std::to_string(entry.time_ms);
      }
    }
    return "{\"times\":[" + text + "]}";
  }

  backup::ObjectStore* const archive_;
  const std::string scratch_;
  PosixFileSystem files_;
  net::SystemClock clock_;
};

int Main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: keel-archive-probe ARCHIVE-DIRECTORY SCRATCH-DIRECTORY\n";
    return 2;
  }
  PosixFileSystem files;
  backup::DirectoryStore place({.files = &files, .directory = argv[1]});
  const auto archive = backup::FindArchive(&place);
  if (!archive.ok()) {
    std::cerr << archive.status() << "\n";
    return 1;
  }
  Probe probe(archive->get(), argv[2]);
  for (std::string line; std::getline(std::cin, line);)
    std::cout << probe.Answer(line) << std::endl;
  return 0;
}

}  // namespace
}  // namespace keel

int main(int argc, char** argv) { return keel::Main(argc, argv); }
