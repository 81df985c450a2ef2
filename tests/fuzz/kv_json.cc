// Fuzzes the JSON scanner of tables. What it accepts must keep its meaning when it is written
// again.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "kv/table/json.h"
#include "kv/table/table.h"

namespace keel::kv {
namespace {

void Run(std::string_view input) {
  const std::string quoted = QuoteJson(input);
  KEEL_CHECK(ParseJsonValue(quoted) == quoted);
  KEEL_CHECK(QuoteJson(JsonString(quoted).value()) == quoted);
  std::string sortable;
  if (const auto value = ParseJsonValue(input)) (void)AppendSortable(*value, &sortable);
  const Result<JsonFields> fields = JsonFields::Parse(input);
  if (!fields.ok()) return;
  const std::string written = fields->ToJson();
  const Result<JsonFields> again = JsonFields::Parse(written);
  KEEL_CHECK(again.ok() && again->all().size() == fields->all().size());
  for (const auto& [name, field] : fields->all()) {
    KEEL_CHECK(again->Get(name) == field.value && ParseJsonValue(field.value) == field.value);
    (void)AppendSortable(field.value, &sortable);
  }
}

}  // namespace
}  // namespace keel::kv

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::kv::Run({reinterpret_cast<const char*>(data), size});
  return 0;
}
