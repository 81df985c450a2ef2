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

// Turns a time of RFC 3339 into UTC with nine decimal places: 2024-05-06T05:08:09.500000000Z. So a
// date such as 2024-05-06 sorts before all times of that day. Returns nothing for other strings.
[[nodiscard]] std::optional<std::string> ToSortableTime(std::string_view text);

}  // namespace keel::kv
