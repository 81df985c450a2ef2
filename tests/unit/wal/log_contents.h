// The contents of a log as a plain value. Tests use it as a model of the log, and to collect the
// entries of a recovery.
//
// Plain data without thread requirements.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "wal/types.h"

namespace keel::wal {

struct StoredEntry {
  Term term;
  Index index;
  uint8_t kind = 0;
  std::string payload;

  [[nodiscard]] EntryView View() const {
    return {.term = term, .index = index, .kind = kind, .payload = payload};
  }
  friend bool operator==(const StoredEntry&, const StoredEntry&) = default;
};

struct LogContents {
  Position base;
  std::vector<StoredEntry> entries;  // contiguous

  [[nodiscard]] Position Last() const;
  [[nodiscard]] Index First() const { return base.index.Next(); }
  // Removes all entries from this index on and appends the entry.
  void Put(StoredEntry entry);
  // Removes the entries up to `to`, which becomes the new base.
  void DropTo(const Position& to);
  // Returns a text such as "base 3/1, 4..9 (6 entries, last term 2)".
  [[nodiscard]] std::string ToString() const;

  friend bool operator==(const LogContents&, const LogContents&) = default;
};

// Collects the entries that a recovery reports.
class Collector final : public LogVisitor {
 public:
  Status OnEntry(const EntryView& entry) override;
  void OnBase(const Position& base) override { contents_.DropTo(base); }
  void OnCleared(const Position& base) override { contents_ = {.base = base, .entries = {}}; }

  [[nodiscard]] const LogContents& contents() const { return contents_; }

 private:
  LogContents contents_;
};

}  // namespace keel::wal
