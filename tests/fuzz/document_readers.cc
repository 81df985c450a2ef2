// Reads an input as JSON, as YAML, and as a tree with one KEY=VALUE in each line.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/document/tree.h"
#include "base/document/yaml.h"

namespace keel::document {
namespace {

// Removes the text up to the separator from `rest`, and returns it.
std::string_view TakeUntil(std::string_view* rest, std::string_view separator) {
  const std::string_view taken = rest->substr(0, rest->find(separator));
  rest->remove_prefix(std::min(rest->size(), taken.size() + separator.size()));
  return taken;
}

size_t CountValues(const Value& value) {
  size_t count = 1;
  for (const Value& item : value.items) count += CountValues(item);
  for (const Member& member : value.members) count += CountValues(member.value);
  return count;
}

void CheckParsers(std::string_view text) {
  if (const Result<Value> json = ParseJson(text); json.ok()) {
    KEEL_CHECK(ToJson(ParseJson(ToJson(*json)).value()) == ToJson(*json));
  }
  if (const auto documents = ParseYaml(text, {}); documents.ok()) {
    KEEL_CHECK(CountValues(Value::List(*documents)) <= 1 + 6 * text.size());
  }
}

void Run(std::string_view text) {
  CheckParsers(text);
  Keys keys;
  for (std::string_view rest = text; !rest.empty();) {
    std::string_view line = TakeUntil(&rest, "\n");
    const std::string_view key = TakeUntil(&line, "=");
    keys.emplace(key, line);
  }
  (void)BuildTree(keys);
}

}  // namespace
}  // namespace keel::document

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::document::Run({reinterpret_cast<const char*>(data), size});
  return 0;
}
