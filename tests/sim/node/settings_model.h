// Computes the settings of the cluster from the committed log, without the store's code. Each
// member must have them at its applied index, whatever crashes and snapshots it went through. One
// thread.
#pragma once

#include <algorithm>
#include <iterator>
#include <map>
#include <span>
#include <string>
#include <variant>

#include "kv/read/read_view.h"
#include "raft/types.h"
#include "server/node/messages/envelope.h"

namespace keel::nodesim {

class SettingsModel {
 public:
  void OnCommitted(std::span<const raft::Entry> entries) {
    for (const raft::Entry& entry : entries) {
      if (entry.index <= last_ || entry.kind != raft::EntryKind::kCommand) continue;
      last_ = entry.index;
      const auto envelope = node::DecodeEnvelope(entry.payload.view());
      const auto command = envelope ? kv::DecodeCommand(envelope->command) : std::nullopt;
      const auto* const op = command ? std::get_if<kv::SettingsOp>(&command->operation) : nullptr;
      if (op == nullptr) continue;
      Values values = since_.rbegin()->second;
      for (const auto& [id, action, text] : op->changes) {
        if (action != kv::SettingAction::kSetFirst) values.erase(id);
        if (action != kv::SettingAction::kErase) values.emplace(id, text);
      }
      since_[last_] = values;
    }
  }

  [[nodiscard]] bool Matches(const kv::ReadView& view) const {
    const Values& values = std::prev(since_.upper_bound(view.applied()))->second;
    return std::ranges::all_of(kv::kSettings, [&](const kv::SettingInfo& info) {
      return view.settings().TextOr(info.id, "") ==
             (values.contains(info.id) ? values.at(info.id) : "");
    });
  }

 private:
  using Values = std::map<kv::Setting, std::string>;
  Index last_;
  std::map<Index, Values> since_{{Index(), Values()}};
};

}  // namespace keel::nodesim
