#include "schema/prefix_schema.h"

#include <algorithm>
#include <span>

#include "base/schema_prefix.h"
#include "schema/compiled_schema.h"
#include "schema/yaml.h"

namespace keel::schema {

namespace {

Status DescribeViolation(const SchemaTarget& target, std::string_view key,
                         std::span<const std::string> path, const Violation& violation) {
  std::string place;
  for (const std::string& step : path) place += PointerStep(step);
  return InvalidArgument("key " + QuoteName(key) + (place.empty() ? "" : " at " + place) + " " +
                         violation.problem + " (rule " + violation.rule + " of the schema for " +
                         target.Describe() + ")");
}

std::optional<Violation> CheckJsonText(const Schema& schema, std::string_view text,
                                       Budget* budget) {
  budget->Spend(text.size() / 2);
  const Result<Value> value = ParseJson(text);
  if (value.ok()) return schema.Check(*value, budget);
  return Violation{.rule = "#",
                   .problem = "must be JSON: " + std::string(value.status().message())};
}

std::optional<Violation> CheckYamlText(const Schema& schema, std::string_view text,
                                       Budget* budget) {
  budget->Spend(2 * text.size());
  Result<std::vector<Value>> documents =
      ParseYaml(text, {.budget = budget, .converts_numbers = true});
  if (!documents.ok()) {
    return Violation{.rule = "#",
                     .problem = "must be YAML: " + std::string(documents.status().message())};
  }
  if (documents->empty()) documents->emplace_back();
  for (const Value& document : *documents) {
    if (auto violation = schema.Check(document, budget)) return violation;
  }
  return std::nullopt;
}

}  // namespace

Result<SchemaTarget> SchemaTarget::FromKey(std::string_view key) {
  for (const Scope scope : {Scope::kValues, Scope::kYaml, Scope::kTree}) {
    SchemaTarget target{.scope = scope};
    if (!key.starts_with(target.Key())) continue;
    target.prefix = key.substr(target.Key().size());
    if (kSchemaPrefix.starts_with(target.prefix) || target.prefix.starts_with(kSchemaPrefix)) {
      return InvalidArgument("the prefix " + QuoteName(target.prefix) +
                             " includes the schemas in " + std::string(kSchemaPrefix) +
                             ": choose another one");
    }
    if (scope == Scope::kTree && !target.prefix.ends_with('/')) {
      return InvalidArgument("the prefix of a tree must end with /");
    }
    return target;
  }
  return InvalidArgument(std::string(kSchemaPrefix) + " is reserved: use `keelctl schema set`");
}

std::string SchemaTarget::Key() const {
  return std::string(kSchemaPrefix).append(ScopeName()) + "/" + prefix;
}

std::string_view SchemaTarget::ScopeName() const {
  return scope == Scope::kTree ? "tree" : scope == Scope::kYaml ? "yaml" : "values";
}

std::string SchemaTarget::Describe() const {
  return (scope == Scope::kTree ? "the tree " : "each value under ") + QuoteName(prefix);
}

Status PrefixSchema::CheckValue(const Entry& entry, Budget* budget) const {
  const std::optional<Violation> violation = target.scope == SchemaTarget::Scope::kYaml
                                                 ? CheckYamlText(schema, entry.value, budget)
                                                 : CheckJsonText(schema, entry.value, budget);
  return violation ? DescribeViolation(target, entry.key, violation->path, *violation) : Status();
}

Status PrefixSchema::CheckTree(Keys keys, Budget* budget) const {
  if (keys.empty()) return {};
  size_t size_bytes = 0;
  for (const auto& [name, value] : keys) size_bytes += name.size() + value.size();
  if (keys.size() > kTreeKeysMax || size_bytes > kTreeBytesMax) return TreeTooLarge(target.prefix);
  // Two bytes of text can become a value of a hundred, so a tree has the limit of one document.
  size_t parts = 0;
  for (const auto& [name, value] : keys) {
    parts += static_cast<size_t>(std::ranges::count(name, '/')) + EstimateJsonValues(value);
  }
  if (const size_t parts_max = JsonLimits().values_max; parts > parts_max) {
    return InvalidArgument(target.Describe() + " has more than " + std::to_string(parts_max) +
                           " parts in its keys and values: set schemas for smaller trees");
  }
  budget->Spend(size_bytes / 2 + 32 * keys.size());
  // The keys below a key with a value would get names that no rule for that level sees.
  for (auto at = keys.begin(); at != keys.end();) {
    const auto below = keys.lower_bound(at->first + "/");
    if (below == keys.end() || !below->first.starts_with(at->first + "/")) {
      ++at;
    } else if (at->second == "{}") {
      at = keys.erase(at);
    } else {
      return DescribeViolation(
          target, target.prefix + at->first, {},
          {.rule = "#", .problem = "must not have both a value and keys below it"});
    }
  }
  const Value tree = schema.ChooseTypes(BuildTree(keys, Parse::kAll), budget);
  const std::optional<Violation> violation = schema.Check(tree, budget);
  if (!violation.has_value()) return {};
  // The path leads to a key, and then into its value.
  std::span<const std::string> path = violation->path;
  std::string name;
  for (bool is_first = true; !path.empty() && (is_first || !keys.contains(name));
       is_first = false) {
    name += (is_first ? "" : "/") + path.front();
    path = path.subspan(1);
  }
  return DescribeViolation(target, target.prefix + name, path, *violation);
}

Status LeaseNotAllowed(std::string_view key) {
  return InvalidArgument("key " + QuoteName(key) +
                         " must have no lease and no TTL, because its expiry could not be checked");
}

Status TreeTooLarge(std::string_view prefix) {
  return InvalidArgument("the tree " + QuoteName(prefix) + " has more than " +
                         std::to_string(kTreeKeysMax) + " keys or " +
                         std::to_string(kTreeBytesMax >> 20) +
                         " MiB: remove its schema, and set schemas for its parts");
}

}  // namespace keel::schema
