// The style sheet and the script of the report, which assets/embed.cmake compiles into the program.
// They are constant, so any thread may read them.
#pragma once

#include <string_view>

namespace keel::jepsen {

[[nodiscard]] std::string_view EmbeddedStyle();
[[nodiscard]] std::string_view EmbeddedScript();

}  // namespace keel::jepsen
