// Parses the command line of waldump.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/result.h"
#include "server/storage/encryption/master_key.h"

namespace keel::waldump {

struct Arguments {
  bool wants_help = false;
  std::string path;  // the directory of a log, or a vote file
  bool shows_records = false;
  uint64_t first_index = 0;
  uint64_t last_index = UINT64_MAX;
  size_t payload_bytes_max = 32;
  bool shows_hex = false;
  encryption::KeySource key;
};

[[nodiscard]] Result<Arguments> ParseArguments(int argc, const char* const* argv);
[[nodiscard]] std::string HelpText();

}  // namespace keel::waldump
