// Fuzzes the schema checker. An input is a schema, a line with "===", and a text. The text is
// checked as JSON, as YAML, and as a tree with one KEY=VALUE in each line.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "schema/prefix_schema.h"
#include "schema/yaml.h"

namespace keel::schema {
namespace {

// Removes the text up to the separator from `rest`, and returns it.
std::string_view TakeUntil(std::string_view* rest, std::string_view separator) {
  const std::string_view taken = rest->substr(0, rest->find(separator));
  rest->remove_prefix(std::min(rest->size(), taken.size() + separator.size()));
  return taken;
}

// A small budget keeps the runs short, and ends in more places.
Budget MakeSmallBudget() {
  Budget budget;
  budget.Spend(9'800'000);
  return budget;
}

size_t CountValues(const Value& value) {
  size_t count = 1;
  for (const Value& item : value.items) count += CountValues(item);
  for (const Member& member : value.members) count += CountValues(member.value);
  return count;
}

void CheckParsers(std::string_view text) {
  if (const Result<Value> json = ParseJson(text); json.ok()) {
    KEEL_CHECK(CountValues(*json) <= EstimateJsonValues(text));
    KEEL_CHECK(ToJson(ParseJson(ToJson(*json)).value()) == ToJson(*json));
  }
  if (const auto documents = ParseYaml(text, {}); documents.ok()) {
    KEEL_CHECK(CountValues(Value::List(*documents)) <= 1 + 6 * text.size());
  }
}

void Run(std::string_view text) {
  const std::string_view json = TakeUntil(&text, "\n===\n");
  CheckParsers(text);
  Keys keys;
  for (std::string_view rest = text; !rest.empty();) {
    std::string_view line = TakeUntil(&rest, "\n");
    const std::string_view key = TakeUntil(&line, "=");
    keys.emplace(key, line);
  }
  (void)BuildTree(keys, Parse::kReversible);
  Budget budget = MakeSmallBudget();
  const Result<Schema> schema = Schema::Compile(json, &budget);
  if (!schema.ok()) return;
  KEEL_CHECK(!budget.is_used_up());
  (void)schema->FindUnknownKeywords();
  using Scope = SchemaTarget::Scope;
  for (const Scope scope : {Scope::kValues, Scope::kYaml, Scope::kTree}) {
    const PrefixSchema checked{.target = {scope, "app/"}, .schema = *schema};
    budget = MakeSmallBudget();
    const Status status = scope == Scope::kTree ? checked.CheckTree(keys, &budget)
                                                : checked.CheckValue({"app/key", text}, &budget);
    // A check that was cut short must not pass.
    KEEL_CHECK(status.ok() ? !budget.is_used_up() : status.code() == Code::kInvalidArgument);
  }
}

}  // namespace
}  // namespace keel::schema

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::schema::Run({reinterpret_cast<const char*>(data), size});
  return 0;
}
