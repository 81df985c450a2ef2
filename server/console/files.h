// The files in server/console/pages and those of CodeMirror, which embed.cmake compiles into the
// program. They are constant, so any thread may read them.
#pragma once

#include <span>
#include <string_view>

namespace keel::console {

struct File {
  std::string_view name;
  std::string_view bytes;
};

[[nodiscard]] std::span<const File> EmbeddedFiles();

}  // namespace keel::console
