// All tables of a store, in memory, so that each put finds its table quickly. They are a copy of
// the keys under kDefinedPrefix and kDroppedPrefix. The object belongs to the apply role.
#pragma once

#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "kv/table/table.h"

namespace keel::kv {

struct Tables {
  [[nodiscard]] bool empty() const { return by_prefix.empty() && dropped.empty(); }
  [[nodiscard]] bool HasWork(bool no_space) const {
    return !dropped.empty() || (!no_space && !building.empty());
  }
  // Returns the table of which the key is a row, or null.
  [[nodiscard]] const Table* FindOf(std::string_view key) const {
    const auto after = by_prefix.upper_bound(key);
    if (after == by_prefix.begin() || !key.starts_with(std::prev(after)->first)) return nullptr;
    return &std::prev(after)->second;
  }
  [[nodiscard]] const Table* FindIndexedOf(std::string_view key) const {
    const Table* const table = FindOf(key);
    return table == nullptr || table->indexes.empty() ? nullptr : table;
  }
  [[nodiscard]] const Table* Find(const std::string& name) const {
    const auto found = by_prefix.find(name + '/');
    return found == by_prefix.end() ? nullptr : &found->second;
  }
  void CheckInvariants() const;

  std::map<std::string, Table, std::less<>> by_prefix;  // no prefix begins with another one
  std::set<std::string> building;                       // the tables with such an index
  std::set<std::string> dropped;                        // indexes that may still have entries
};

}  // namespace keel::kv
