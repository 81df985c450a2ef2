// Restores an archive to many points and prints the result of each, so that archive_test.py can
// compare them with its model.
//
// Usage: keel-archive-probe ARCHIVE-DIRECTORY SCRATCH-DIRECTORY
//
// Each line on standard input names a point: "time MS", "revision N" or "latest". The line "times"
// asks for the time of every entry. The program prints one line of JSON for each. Keys and values
// must be printable.
#include <iostream>
#include <string>

#include "base/fs/posix_file_system.h"
#include "base/numbers.h"
#include "net/io/system_clock.h"
#include "server/backup/archive/archive_reader.h"
#include "server/backup/archive/find.h"
#include "server/backup/store/directory_store.h"
#include "tests/support/backup/restored_state.h"

namespace keel {
namespace {

std::string QuoteValue(const std::string& text) { return "\"" + text + "\""; }

class Probe {
 public:
  Probe(backup::Archive archive, std::string scratch)
      : archive_(std::move(archive)), scratch_(std::move(scratch)) {}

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
    const auto state = restore::RestoreAndRead(
        archive_, target, {.files = &files_, .clock = &clock_, .data_dir = scratch_ + "/point"});
    if (!state.ok()) return Error(state.status().ToString());
    std::string keys;
    for (const kv::KeyValue& one : state->kvs)
      keys += (keys.empty() ? "" : ",") + QuoteValue(one.key) + ":" + QuoteValue(one.value);
    const backup::BasePosition& at = state->point.at;
    return "{\"revision\":" + std::to_string(at.revision.value()) +
           ",\"index\":" + std::to_string(at.index.value()) +
           ",\"timeMs\":" + std::to_string(at.time_ms) +
           ",\"entries\":" + std::to_string(state->point.entries) + ",\"keys\":{" + keys + "}}";
  }

  std::string Times() {
    const backup::Catalogue& catalogue = archive_.catalogue();
    if (catalogue.bases.empty()) return Error("the archive contains no base");
    backup::ArchiveReader reader(archive_,
                                 catalogue.RunsAfter(catalogue.RecentBases().front().at.index));
    std::string text;
    while (true) {
      const auto entries = reader.Next();
      if (!entries.ok()) return Error(entries.status().ToString());
      if (entries->empty()) return "{\"times\":[" + text + "]}";
      for (const backup::ArchivedEntry& entry : *entries)
        text += (text.empty() ? "" : ",") + std::to_string(entry.time_ms);
    }
  }

  const backup::Archive archive_;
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
  const auto archive = backup::OpenArchive(&place, {});
  if (!archive.ok()) {
    std::cerr << archive.status() << "\n";
    return 1;
  }
  Probe probe(*archive, argv[2]);
  for (std::string line; std::getline(std::cin, line);)
    std::cout << probe.Answer(line) << std::endl;
  return 0;
}

}  // namespace
}  // namespace keel

int main(int argc, char** argv) { return keel::Main(argc, argv); }
