// Writes a line of text for each action of a core, for tests and debugging.
//
// A driver that wants the lines passes a sink. Production passes none, and then a line costs one
// branch. The text is for people; only golden files may depend on it.
#pragma once

#include <sstream>
#include <string>
#include <string_view>

#include "base/numbers.h"
#include "raft/config.h"
#include "raft/types.h"

namespace keel::raft {

class TraceSink {
 public:
  virtual ~TraceSink() = default;
  virtual void WriteLine(NodeId who, std::string_view line) = 0;
};

class TraceWriter {
 public:
  TraceWriter(NodeId who, TraceSink* sink) : who_(who), sink_(sink) {}

  // Formats the parts only if there is a sink.
  template <class... Parts>
  void operator()(const Parts&... parts) const {
    if (sink_ == nullptr) return;
    std::ostringstream line;
    (Write(line, parts), ...);
    sink_->WriteLine(who_, line.str());
  }

 private:
  static void Write(std::ostream& out, std::string_view text) { out << text; }
  static void Write(std::ostream& out, uint64_t number) { out << number; }
  static void Write(std::ostream& out, NodeId id) { out << HexNumber(id.value()); }
  static void Write(std::ostream& out, Term term) { out << term.value(); }
  static void Write(std::ostream& out, Index index) { out << index.value(); }
  static void Write(std::ostream& out, const Position& p) {
    out << p.index.value() << ':' << p.term.value();
  }
  static void Write(std::ostream& out, const Config& config) { out << config.ToString(); }

  NodeId who_;
  TraceSink* sink_;
};

}  // namespace keel::raft
