// Reads and writes the lines of `keelctl export`: one JSON object per line.
//
//   {"keel_export":1,"prefix":"","revision":1234,"keys":2}
//   {"key":"a","value":"text","create_revision":5,"mod_revision":9,"version":2,"lease":0}
//   {"key64":"/w==","value64":"AAE=","create_revision":6,"mod_revision":6,"version":1,"lease":0}
//   {"end":true,"keys":2}
//
// UTF-8 is written as text. Other bytes are written as base64, in a field whose name ends in 64.
// A key with a TTL also has "expires_at_ms". Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "api/mvccpb/kv.pb.h"
#include "base/result.h"

namespace keel::ctl {

struct ExportLine {
  enum class Kind : uint8_t { kHeader, kKey, kEnd };
  Kind kind = Kind::kKey;
  mvccpb::KeyValue kv;     // for kKey
  std::string prefix;      // for kHeader
  int64_t revision = 0;    // for kHeader
  uint64_t key_count = 0;  // for kHeader and kEnd
};

// The result ends with a newline.
[[nodiscard]] std::string WriteExportLine(const ExportLine& line);
// Returns INVALID_ARGUMENT if the text is not a valid line.
[[nodiscard]] Result<ExportLine> ParseExportLine(std::string_view text);

}  // namespace keel::ctl
