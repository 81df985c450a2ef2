#include "server/node/storage/log_reader.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "server/node/messages/envelope.h"

namespace keel::node {

Status LogReader::OnEntry(const wal::EntryView& view) {
  if (view.kind > static_cast<uint8_t>(raft::EntryKind::kConfig)) {
    return FailedPrecondition("entry " + std::to_string(view.index.value()) +
                              " in the log has a kind that this version of Keel does not know: run "
                              "the newer version that wrote it");
  }
  const bool has_gap = view.index <= log_.base().index || view.index > log_.last().index.Next();
  if (has_gap) {
    log_.Reset({view.index.Prev(), Term()});
    sizes_.Reset(view.index.Prev());
  }
  if (view.index <= log_.last().index) log_.TruncateFrom(view.index);
  if (!configs_.empty()) configs_.erase(configs_.lower_bound(view.index), configs_.end());
  if (view.kind == static_cast<uint8_t>(raft::EntryKind::kConfig)) {
    configs_.emplace(view.index, raft::Entry{.term = view.term,
                                             .index = view.index,
                                             .kind = raft::EntryKind::kConfig,
                                             .payload = Payload::Of(std::string(view.payload))});
  } else if (const auto envelope = DecodeEnvelope(view.payload); envelope.has_value()) {
    last_stamped_ms_ = envelope->stamped_ms;
  }
  log_.AppendUncached({view.index, view.term});
  sizes_.Append(view.index, view.payload.size() + raft::kEntryOverheadBytes);
  return {};
}

void LogReader::OnBase(const wal::Position& base) {
  base_ = {base.index, base.term};
  if (base.index > log_.last().index) {
    log_.Reset(base_);
  } else if (base.index > log_.base().index) {
    log_.CompactTo(base.index);
  }
  sizes_.CompactTo(base.index);
  configs_.erase(configs_.begin(), configs_.upper_bound(base.index));
}

void LogReader::OnCleared(const wal::Position& base) {
  base_ = {base.index, base.term};
  log_.Reset(base_);
  sizes_.Reset(base.index);
  configs_.clear();
  last_stamped_ms_.reset();
}

raft::InitialState LogReader::Finish(std::shared_ptr<const raft::Config> config) const {
  KEEL_CHECK(log_.base().index == base_.index)
      << "the recovered log must begin right after its base";
  raft::InitialState restored({.last = base_, .config = std::move(config)});
  while (restored.log().last().index < log_.last().index) {
    const Index next = restored.log().last().index.Next();
    const auto next_config = configs_.lower_bound(next);
    const Index end = next_config == configs_.end() ? log_.last().index : next_config->first.Prev();
    if (end < next) {
      restored.Add(next_config->second);
    } else {
      restored.AddUncached(log_.LastAtOrBelow(end, *log_.TermAt(next)));
    }
  }
  return restored;
}

}  // namespace keel::node
