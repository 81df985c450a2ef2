#include "server/node/apply/apply_marker.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/checksum.h"
#include "base/coding.h"

namespace keel::node {

namespace {

// The file has the five numbers of ApplyProgress and their checksum, with eight bytes each.
constexpr size_t kMarkerNumbersBytes = 5 * 8;
constexpr size_t kMarkerBytes = kMarkerNumbersBytes + 8;

}  // namespace

ApplyMarker::ApplyMarker(FileSystem* files, const std::string& directory) {
  auto file = files->OpenWritable(directory + "/applying", OpenMode::kCreateOrKeep);
  if (!file.ok()) return;
  file_ = std::move(*file);
  char bytes[kMarkerBytes] = {};
  const auto number = [&bytes](size_t at) { return DecodeFixed64(bytes + 8 * at); };
  if (!file_->ReadAt(0, bytes).ok() || number(5) != Checksum({bytes, kMarkerNumbersBytes})) return;
  found_ = {.applied = Index(number(0)),
            .first = Index(number(1)),
            .last = {Index(number(2)), Term(number(3))},
            .attempts = number(4)};
  applied_ = found_.applied;
}

size_t ApplyMarker::CountNext(std::span<const raft::Entry> waiting) const {
  const Index next = waiting.front().index;
  if (next > found_.last.index) return waiting.size();
  return next < found_.first ? std::min<size_t>(waiting.size(), found_.first - next) : 1;
}

void ApplyMarker::Begin(std::span<const raft::Entry> batch) {
  const raft::Position last{batch.back().index, batch.back().term};
  const bool is_again = batch.front().index == found_.first && last == found_.last;
  Write({.applied = applied_,
         .first = batch.front().index,
         .last = last,
         .attempts = is_again ? found_.attempts + 1 : 1});
}

void ApplyMarker::End(Index applied) {
  applied_ = std::max(applied_, applied);
  Write({.applied = applied_});
}

void ApplyMarker::Write(const ApplyProgress& progress) {
  if (file_ == nullptr) return;
  char bytes[kMarkerBytes];
  char* at = bytes;
  for (const uint64_t number :
       {progress.applied.value(), progress.first.value(), progress.last.index.value(),
        progress.last.term.value(), progress.attempts}) {
    EncodeFixed64(std::exchange(at, at + 8), number);
  }
  EncodeFixed64(at, Checksum({bytes, kMarkerNumbersBytes}));
  const std::string_view piece(bytes, kMarkerBytes);
  (void)file_->WriteAt(0, {&piece, 1});
}

}  // namespace keel::node
