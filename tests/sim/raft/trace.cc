#include "tests/sim/raft/trace.h"

#include <cstdio>
#include <utility>

#include "base/numbers.h"

namespace keel::sim {

namespace {

std::string Stamp(Micros now) {
  char text[32];
  std::snprintf(text, sizeof(text), "%10.3f ms  ", static_cast<double>(now) / kMillisecond);
  return text;
}

}  // namespace

void TraceLog::WriteLine(NodeId who, std::string_view line) {
  Keep(Stamp(now_) + HexNumber(who.value()) + " " + std::string(line));
}

void TraceLog::Log(std::string_view line) { Keep(Stamp(now_) + "-- " + std::string(line)); }

void TraceLog::Keep(std::string line) {
  if (prints_at_once_) std::printf("%s\n", line.c_str());
  lines_.push_back(std::move(line));
  if (lines_.size() > kLinesKept) lines_.pop_front();
}

}  // namespace keel::sim
