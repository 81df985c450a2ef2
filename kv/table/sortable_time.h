// Lets an index order times by their instants.
//
// JSON has times only as strings, and programs write them with any offset and any number of decimal
// places. As bytes, 12:00:00.5Z would sort before 12:00:00Z. The result decides what a command
// does, so it is part of the log's format. A pure function.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace keel::kv {

// Turns a time into UTC, without a zone and without zeros at the end of its fraction:
// 2024-05-06T05:08:09.5. Midnight becomes the date alone, so that a date is a bound like any other
// time. Returns nothing for other strings. docs/reference/tables.md lists the accepted forms.
[[nodiscard]] std::optional<std::string> ToSortableTime(std::string_view text);

}  // namespace keel::kv
