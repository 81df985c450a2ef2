// Formats changes of keys as a diff, for people and as JSON. Pure functions; any thread may call
// them.
//
//   ~ app/limits
//         burst: 10
//       - rate: 5
//       + rate: 50
//   + app/mode
//       + fast
//
// Control characters in keys and values are escaped, so that they cannot command the terminal.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "keel/changes.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

// Returns the text itself if it is printable, and otherwise quoted with escapes.
[[nodiscard]] std::string Printable(std::string_view text);

// Returns a line with the key and the note. The colours are the terminal's.
[[nodiscard]] std::string KeyLine(const Terminal& terminal, const keel::Change& change,
                                  std::string_view note = "");
// Returns that line, and then the lines of the value that differ, with a little context.
[[nodiscard]] std::string DiffText(const Terminal& terminal, const keel::Change& change,
                                   std::string_view note = "");
[[nodiscard]] std::string DiffText(const Terminal& terminal, std::span<const keel::Change> changes);
// Returns "2 created, 1 changed, 3 deleted" without the zeros, or "no changes".
[[nodiscard]] std::string CountChanges(std::span<const keel::Change> changes);

// Returns {"key":…,"type":"create|update|delete","before":{…},"after":{…}}. Keys and values are
// base64, and both sides have the other fields of `get -w json`. An absent side is left out.
[[nodiscard]] JsonObject ChangeJson(const keel::Change& change);
[[nodiscard]] std::string ChangesJson(std::span<const keel::Change> changes);

}  // namespace keel::ctl
