#include "server/storage/encryption/master_key.h"

#include <optional>
#include <utility>

#include "base/crypto/crypt.h"
#include "base/process/command_output.h"

namespace keel::encryption {

namespace {

Result<std::string> RunKeyCommand(const KeySource& source, const std::function<bool()>& must_stop) {
  const Result<std::string> output = ReadCommandOutput({.command = source.command,
                                                        .output_bytes_max = kKeyTextBytesMax,
                                                        .timeout_ms = source.command_timeout_ms,
                                                        .must_stop = must_stop});
  if (!output.ok()) return output.status();
  std::optional<std::string> key = ParseKey(*output);
  if (!key.has_value()) {
    return InvalidArgument(
        "the command printed no key: want 32 random bytes or 64 hexadecimal digits, and nothing "
        "else");
  }
  return std::move(*key);
}

}  // namespace

Result<std::string> LoadKey(FileSystem* files, const KeySource& source,
                            const std::function<bool()>& must_stop) {
  if (source.file.empty() && source.command.empty()) return std::string();
  const bool is_file = !source.file.empty();
  Result<std::string> key =
      is_file ? ReadKeyFile(files, source.file) : RunKeyCommand(source, must_stop);
  if (!key.ok()) return key.status().WithContext(source.flag + (is_file ? "-file" : "-command"));
  return key;
}

}  // namespace keel::encryption
