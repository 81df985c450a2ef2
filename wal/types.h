// The basic types of the log on disk.
//
// The log stores the entries of the consensus core without interpreting them: a kind is a byte and
// a payload is bytes. All types are plain values. A view borrows its bytes only during the call
// that it is passed to, unless its creator says otherwise.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"

namespace keel::wal {

// The position of an entry in the log. An empty log follows index 0 with term 0.
struct Position {
  Index index;
  Term term;

  friend bool operator==(const Position&, const Position&) = default;
};

struct EntryView {
  Term term;
  Index index;
  uint8_t kind = 0;
  std::string_view payload;
};

// The place of a batch in the log's files.
struct Appended {
  std::string path;
  std::vector<uint64_t> payload_offsets;  // one for each entry
};

// Receives the content of a log, in the order in which it was written.
class LogVisitor {
 public:
  LogVisitor() = default;
  LogVisitor(const LogVisitor&) = delete;
  LogVisitor& operator=(const LogVisitor&) = delete;
  virtual ~LogVisitor() = default;

  // The log now ends with `entry`: it replaces earlier entries at its index and beyond. A failure
  // ends the visit, and the caller gets it back.
  virtual Status OnEntry(const EntryView& entry) = 0;
  // Entries up to `base` are no longer part of the log.
  virtual void OnBase(const Position& base) = 0;
  // All entries so far are invalid: the log is empty and follows `base`.
  virtual void OnCleared(const Position& base) = 0;
};

}  // namespace keel::wal
