// Turns the text of a schema into rules, and refuses everything that could not be enforced.
#include <re2/re2.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <map>
#include <utility>

#include "base/bytes.h"
#include "base/numbers.h"
#include "schema/compiled_schema.h"
#include "schema/schema.h"

namespace keel::schema {

namespace {

using Kind = Value::Kind;

constexpr size_t kPatternsMax = 256;
constexpr size_t kPatternBytesMax = size_t{4} << 10;
// RE2 fills the memory that it gets with a cache, so a pattern gets the first size that is enough.
constexpr int64_t kPatternMemoryBytes[] = {64 << 10, 512 << 10};
// RE2 also keeps the parsed pattern, in which a class such as \pL is hundreds of ranges.
constexpr size_t kUnicodeClassBytes = size_t{8} << 10;
constexpr size_t kStepsPerInstruction = 20;
constexpr size_t kLocationBytesMax = 200;
// Memory counts as work, so that one budget limits the size of all schemas that a write compiles.
constexpr size_t kMemoryBytesPerStep = 6;
// A Value, with the unused room of its list or with its copy in an enum.
constexpr size_t kMemoryBytesPerValue = 256;
constexpr const char* kTooComplex = "it is too complex";

enum class Argument : uint8_t {
  kTypes,
  kValues,
  kValue,
  kReference,
  kNumber,
  kCount,
  kBool,
  kPattern,
  kFormat,
  kNames,
  kSchema,
  kSchemas,
  kSchemaMap,
};

struct KeywordRow {
  std::string_view name;
  Keyword keyword;
  Argument argument;
  Kind applies_to = Kind::kNull;
};

// Rules are checked in this order, so that the most helpful error comes first.
constexpr KeywordRow kKeywords[] = {
    {"type", Keyword::kType, Argument::kTypes},
    {"enum", Keyword::kEnum, Argument::kValues},
    {"const", Keyword::kEnum, Argument::kValue},
    {"$ref", Keyword::kRef, Argument::kReference},
    {"minimum", Keyword::kMinimum, Argument::kNumber, Kind::kNumber},
    {"maximum", Keyword::kMaximum, Argument::kNumber, Kind::kNumber},
    {"exclusiveMinimum", Keyword::kExclusiveMinimum, Argument::kNumber, Kind::kNumber},
    {"exclusiveMaximum", Keyword::kExclusiveMaximum, Argument::kNumber, Kind::kNumber},
    {"multipleOf", Keyword::kMultipleOf, Argument::kNumber, Kind::kNumber},
    {"minLength", Keyword::kMinSize, Argument::kCount, Kind::kString},
    {"maxLength", Keyword::kMaxSize, Argument::kCount, Kind::kString},
    {"pattern", Keyword::kPattern, Argument::kPattern, Kind::kString},
    {"format", Keyword::kPattern, Argument::kFormat, Kind::kString},
    {"additionalProperties", Keyword::kAdditionalProperties, Argument::kSchema, Kind::kMap},
    {"required", Keyword::kRequired, Argument::kNames, Kind::kMap},
    {"minProperties", Keyword::kMinSize, Argument::kCount, Kind::kMap},
    {"maxProperties", Keyword::kMaxSize, Argument::kCount, Kind::kMap},
    {"properties", Keyword::kProperties, Argument::kSchemaMap, Kind::kMap},
    {"patternProperties", Keyword::kPatternProperties, Argument::kSchemaMap, Kind::kMap},
    {"propertyNames", Keyword::kPropertyNames, Argument::kSchema, Kind::kMap},
    {"dependencies", Keyword::kDependencies, Argument::kSchemaMap, Kind::kMap},
    {"dependentRequired", Keyword::kDependencies, Argument::kSchemaMap, Kind::kMap},
    {"dependentSchemas", Keyword::kDependencies, Argument::kSchemaMap, Kind::kMap},
    {"minItems", Keyword::kMinSize, Argument::kCount, Kind::kList},
    {"maxItems", Keyword::kMaxSize, Argument::kCount, Kind::kList},
    {"prefixItems", Keyword::kPrefixItems, Argument::kSchemas, Kind::kList},
    {"items", Keyword::kItems, Argument::kSchema, Kind::kList},
    {"additionalItems", Keyword::kItems, Argument::kSchema, Kind::kList},
    {"contains", Keyword::kContains, Argument::kSchema, Kind::kList},
    {"minContains", Keyword::kMinContains, Argument::kCount, Kind::kList},
    {"maxContains", Keyword::kMaxContains, Argument::kCount, Kind::kList},
    {"uniqueItems", Keyword::kUniqueItems, Argument::kBool, Kind::kList},
    {"allOf", Keyword::kAllOf, Argument::kSchemas},
    {"anyOf", Keyword::kAnyOf, Argument::kSchemas},
    {"oneOf", Keyword::kOneOf, Argument::kSchemas},
    {"not", Keyword::kNot, Argument::kSchema},
    {"if", Keyword::kIf, Argument::kSchema},
    {"then", Keyword::kThen, Argument::kSchema},
    {"else", Keyword::kElse, Argument::kSchema},
};
constexpr std::string_view kUnsupportedKeywords[] = {"unevaluatedProperties", "unevaluatedItems",
                                                     "$dynamicRef", "$recursiveRef"};
// These check nothing.
constexpr std::string_view kAnnotations[] = {"$schema",
                                             "$id",
                                             "id",
                                             "$anchor",
                                             "$dynamicAnchor",
                                             "$recursiveAnchor",
                                             "$vocabulary",
                                             "$comment",
                                             "$defs",
                                             "definitions",
                                             "title",
                                             "description",
                                             "default",
                                             "examples",
                                             "deprecated",
                                             "readOnly",
                                             "writeOnly",
                                             "contentEncoding",
                                             "contentMediaType",
                                             "contentSchema"};
constexpr std::string_view kTypeNames[] = {"null",   "boolean", "integer", "number",
                                           "string", "array",   "object"};

// Returns nothing for other formats, which the standard treats as comments.
std::optional<std::string> PatternOfFormat(std::string_view format) {
  const std::string date = R"(\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01]))";
  const std::string time = R"(([01]\d|2[0-3]):[0-5]\d:([0-5]\d|60)(\.\d+)?([Zz]|[+-]\d\d:\d\d))";
  const std::string byte = R"((25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d))";
  const std::string label = "[[:alnum:]]([[:alnum:]-]{0,61}[[:alnum:]])?";
  const std::pair<std::string_view, std::string> formats[] = {
      {"date", date},
      {"time", time},
      {"date-time", date + "[Tt]" + time},
      {"ipv4", byte + "(\\." + byte + "){3}"},
      {"hostname", label + "(\\." + label + ")*"},
      {"email", R"([^@\s]+@[^@\s]+)"},
      {"uri", R"([[:alpha:]][[:alnum:]+.-]*:[^\s<>"\\]*)"},
      {"uuid", "[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}"},
  };
  for (const auto& [name, pattern] : formats) {
    if (name == format) return "^(" + pattern + ")$";
  }
  return std::nullopt;
}

// RE2 writes JavaScript's \u00e9 as \x{00e9}.
std::string ToRe2Syntax(std::string_view pattern) {
  std::string out;
  while (!pattern.empty()) {
    const bool is_code = pattern.starts_with("\\u") && pattern.size() >= 6;
    const size_t size = std::min<size_t>(is_code ? 6 : pattern[0] == '\\' ? 2 : 1, pattern.size());
    out += is_code ? "\\x{" + std::string(pattern.substr(2, 4)) + "}"
                   : std::string(pattern.substr(0, size));
    pattern.remove_prefix(size);
  }
  return out;
}

size_t CountUnicodeClasses(std::string_view pattern) {
  size_t count = 0;
  for (size_t i = 1; i < pattern.size(); ++i) {
    if (pattern[i - 1] == '\\' && (pattern[i] == 'p' || pattern[i] == 'P')) ++count;
  }
  return count;
}

// Removes the escapes of a URL, and then those of a JSON pointer.
std::string UnescapeStep(std::string_view step) {
  std::string name;
  while (!step.empty()) {
    unsigned char byte = 0;
    const char* const text = step.data();
    if (step[0] == '%' && step.size() >= 3 &&
        std::from_chars(text + 1, text + 3, byte, 16).ptr == text + 3) {
      name += static_cast<char>(byte);
      step.remove_prefix(3);
    } else if (step.starts_with("~0") || step.starts_with("~1")) {
      name += step[1] == '0' ? '~' : '/';
      step.remove_prefix(2);
    } else {
      name += step[0];
      step.remove_prefix(1);
    }
  }
  return name;
}

bool IsListOfStrings(const Value& value) {
  return value.kind == Kind::kList &&
         std::all_of(value.items.begin(), value.items.end(),
                     [](const Value& item) { return item.kind == Kind::kString; });
}

Status Expect(bool holds, const std::string& wanted) {
  return holds ? Status() : InvalidArgument("want " + wanted);
}

Status ReadTypes(Rule* rule) {
  const Value& argument = *rule->argument;
  for (const Value& type : argument.is_scalar() ? std::vector{argument} : argument.items) {
    KEEL_RETURN_IF_ERROR(
        Expect(type.kind == Kind::kString && std::ranges::count(kTypeNames, type.text) != 0,
               R"("null", "boolean", "integer", "number", "string", "array" or "object")"));
    rule->allowed.insert(type.text);
  }
  return Expect(!rule->allowed.empty(), "a type or a list of types");
}

// Translates the keywords of older drafts. Returns nothing if the keyword has no effect.
std::optional<KeywordRow> Modernise(KeywordRow row, const Value& schema) {
  const auto is = [&](std::string_view name, Kind kind) {
    return schema.Find(name) != nullptr && schema.Find(name)->kind == kind;
  };
  const auto is_true = [&](std::string_view name) {
    return is(name, Kind::kBool) && schema.Find(name)->text == "true";
  };
  if (row.name.starts_with("exclusive") && is(row.name, Kind::kBool)) return std::nullopt;
  if (row.name == "minimum" && is_true("exclusiveMinimum"))
    row.keyword = Keyword::kExclusiveMinimum;
  if (row.name == "maximum" && is_true("exclusiveMaximum"))
    row.keyword = Keyword::kExclusiveMaximum;
  if (row.name == "additionalItems" && !is("items", Kind::kList)) return std::nullopt;
  if (row.name == "items" && is("items", Kind::kList)) {
    return KeywordRow{row.name, Keyword::kPrefixItems, Argument::kSchemas, Kind::kList};
  }
  return row;
}

class SchemaCompiler {
 public:
  SchemaCompiler(CompiledSchema* compiled, Budget* budget) : compiled_(compiled), budget_(budget) {}

  // A queue replaces recursion, because references can form chains of any length.
  Status Run(std::string_view json) {
    if (!CountMemory(3 * json.size() + EstimateJsonValues(json) * kMemoryBytesPerValue)) {
      return InvalidArgument(kTooComplex);
    }
    KEEL_ASSIGN_OR_RETURN(compiled_->source, ParseJson(json));
    const Value* draft = compiled_->source.Find("$schema");
    ignores_siblings_of_ref_ = draft != nullptr && draft->text.find("draft-0") != std::string::npos;
    Enqueue(compiled_->source, "#");
    for (size_t i = 0; i < compiled_->subschemas.size(); ++i) {
      KEEL_RETURN_IF_ERROR(CompileRules(&compiled_->subschemas[i]));
      CountMemory(compiled_->subschemas[i].rules.capacity() * sizeof(Rule));
    }
    if (has_reference_ && has_inner_id_) {
      return InvalidArgument(
          "$ref is not supported in a schema with an inner $id: remove that $id");
    }
    // The values of an enum may be incomplete then.
    if (budget_->is_used_up()) return InvalidArgument(kTooComplex);
    return {};
  }

 private:
  // Returns false if the budget is used up.
  bool CountMemory(size_t size_bytes) {
    compiled_->memory_bytes_max += size_bytes;
    return budget_->Spend(size_bytes / kMemoryBytesPerStep);
  }

  const Subschema* Enqueue(const Value& source, std::string location) {
    const Subschema*& known = known_[&source];
    if (known != nullptr) return known;
    if (location.size() > kLocationBytesMax) {
      location = "#..." + location.substr(location.size() - kLocationBytesMax);
    }
    CountMemory(sizeof(Subschema) + location.capacity());
    compiled_->subschemas.push_back({.source = &source, .location = std::move(location)});
    return known = &compiled_->subschemas.back();
  }

  Status CompileRules(Subschema* subschema) {
    const Value& source = *subschema->source;
    if (!budget_->Spend(std::size(kKeywords))) return InvalidArgument(kTooComplex);
    if (source.kind == Kind::kBool) {
      if (source.text == "false") subschema->rules.emplace_back();
      return {};
    }
    if (source.kind != Kind::kMap) {
      return InvalidArgument(subschema->location + ": want a schema: an object, true or false");
    }
    for (const std::string_view name : kUnsupportedKeywords) {
      if (source.Find(name) == nullptr) continue;
      return InvalidArgument(subschema->location + ": " + std::string(name) + " is not supported");
    }
    const Value* id = source.Find("$id");
    has_inner_id_ |= id != nullptr && &source != &compiled_->source && !id->text.starts_with('#');
    const bool is_only_ref = ignores_siblings_of_ref_ && source.Find("$ref") != nullptr;
    for (const KeywordRow& listed : kKeywords) {
      const Value* argument = source.Find(listed.name);
      if (argument == nullptr || (is_only_ref && listed.keyword != Keyword::kRef)) continue;
      const std::optional<KeywordRow> row = Modernise(listed, source);
      if (!row.has_value()) continue;
      Rule& rule = subschema->rules.emplace_back(Rule{.keyword = row->keyword,
                                                      .name = row->name,
                                                      .applies_to = row->applies_to,
                                                      .argument = argument});
      const std::string location = subschema->location + PointerStep(row->name);
      KEEL_RETURN_IF_ERROR(ReadArgument(row->argument, location, &rule).WithContext(location));
    }
    return {};
  }

  Status ReadArgument(Argument form, const std::string& location, Rule* rule) {
    const Value& argument = *rule->argument;
    const bool is_number = argument.kind == Kind::kNumber;
    if (is_number) rule->number = NumberOf(argument);
    switch (form) {
      case Argument::kTypes:
        return ReadTypes(rule);
      case Argument::kValues:
        for (const Value& item : argument.items) rule->allowed.insert(CanonicalForm(item, budget_));
        return Expect(argument.kind == Kind::kList, "a list of values");
      case Argument::kValue:
        rule->allowed.insert(CanonicalForm(argument, budget_));
        return {};
      case Argument::kReference:
        return Resolve(rule);
      case Argument::kNumber:
        if (rule->keyword != Keyword::kMultipleOf) return Expect(is_number, "a number");
        return Expect(rule->number > 0, "a number above 0");
      case Argument::kCount:
        return Expect(is_number && rule->number >= 0 && std::floor(rule->number) == rule->number,
                      "a whole number, 0 or more");
      case Argument::kBool:
        return Expect(argument.kind == Kind::kBool, "true or false");
      case Argument::kPattern:
        KEEL_RETURN_IF_ERROR(Expect(argument.kind == Kind::kString, "a regular expression"));
        return AddPattern(argument.text, rule);
      case Argument::kFormat:
        if (const auto pattern = PatternOfFormat(argument.text)) return AddPattern(*pattern, rule);
        return Expect(argument.kind == Kind::kString, "the name of a format");
      case Argument::kNames:
        return Expect(IsListOfStrings(argument), "a list of names");
      case Argument::kSchema:
        rule->subschemas.push_back(Enqueue(argument, location));
        return {};
      case Argument::kSchemas:
        for (const Value& item : argument.items) {
          const std::string step = PointerStep(std::to_string(rule->subschemas.size()));
          rule->subschemas.push_back(Enqueue(item, location + step));
        }
        return Expect(!argument.items.empty(), "a list of schemas");
      case Argument::kSchemaMap:
        break;
    }
    for (const auto& [name, value, line] : argument.members) {
      const bool is_names = rule->keyword == Keyword::kDependencies && IsListOfStrings(value);
      rule->subschemas.push_back(is_names ? nullptr : Enqueue(value, location + PointerStep(name)));
      if (rule->keyword == Keyword::kPatternProperties)
        KEEL_RETURN_IF_ERROR(AddPattern(name, rule));
    }
    return Expect(argument.kind == Kind::kMap, "an object");
  }

  Status Resolve(Rule* rule) {
    has_reference_ = true;
    const std::string& reference = rule->argument->text;
    KEEL_RETURN_IF_ERROR(Expect(reference == "#" || reference.starts_with("#/"),
                                R"(a place in this schema, such as "#/$defs/port"; )"
                                "Keel fetches no other schemas, so copy them into $defs"));
    const Value* target = &compiled_->source;
    for (std::string_view rest = std::string_view(reference).substr(1); !rest.empty();) {
      const std::string_view step = rest.substr(1, rest.find('/', 1) - 1);
      rest.remove_prefix(step.size() + 1);
      const size_t index = ParseNumber<size_t>(step).value_or(SIZE_MAX);
      target =
          index < target->items.size() ? &target->items[index] : target->Find(UnescapeStep(step));
      if (target == nullptr) return InvalidArgument(QuoteName(reference) + " does not exist");
    }
    rule->subschemas.push_back(Enqueue(*target, ToPrintable(reference, kLocationBytesMax)));
    return {};
  }

  Status AddPattern(const std::string& text, Rule* rule) {
    std::shared_ptr<const RE2>& pattern = patterns_[text];
    if (pattern == nullptr) {
      KEEL_RETURN_IF_ERROR(Expect(patterns_.size() <= kPatternsMax,
                                  "at most " + std::to_string(kPatternsMax) + " patterns"));
      // RE2 applies its limit on memory only after parsing, and one \pL is hundreds of ranges.
      KEEL_RETURN_IF_ERROR(Expect(text.size() <= kPatternBytesMax, "a pattern of at most 4 KiB"));
      RE2::Options options(RE2::Quiet);
      options.set_never_capture(true);
      for (const int64_t memory_bytes : kPatternMemoryBytes) {
        options.set_max_mem(memory_bytes);
        pattern = std::make_shared<const RE2>(ToRe2Syntax(text), options);
        if (pattern->error_code() != RE2::ErrorPatternTooLarge) break;
      }
      if (!pattern->ok()) {
        return InvalidArgument(ToPrintable(pattern->error(), 100) +
                               ": want RE2's syntax, without lookaround and backreferences");
      }
      CountMemory(static_cast<size_t>(options.max_mem()) +
                  CountUnicodeClasses(text) * kUnicodeClassBytes);
      const auto instructions = static_cast<size_t>(pattern->ProgramSize());
      KEEL_RETURN_IF_ERROR(
          Expect(budget_->Spend((instructions + 10 * text.size()) * kStepsPerInstruction),
                 "smaller patterns"));
    }
    rule->patterns.push_back(pattern);
    return {};
  }

  CompiledSchema* const compiled_;
  Budget* const budget_;
  std::map<const Value*, const Subschema*> known_;
  std::map<std::string, std::shared_ptr<const RE2>> patterns_;
  bool ignores_siblings_of_ref_ = false;  // as drafts 4 to 7 do
  bool has_reference_ = false;
  bool has_inner_id_ = false;
};

}  // namespace

Result<Schema> Schema::Compile(std::string_view json, Budget* budget) {
  if (json.size() > kSchemaBytesMax) {
    return InvalidArgument("it is larger than " + std::to_string(kSchemaBytesMax >> 10) + " KiB");
  }
  const auto compiled = std::make_shared<CompiledSchema>();
  KEEL_RETURN_IF_ERROR(SchemaCompiler(compiled.get(), budget).Run(json));
  Schema schema;
  schema.compiled_ = compiled;
  return schema;
}

std::vector<std::string_view> Schema::ListKeywords() {
  std::vector<std::string_view> names(std::begin(kAnnotations), std::end(kAnnotations));
  for (const KeywordRow& row : kKeywords) names.push_back(row.name);
  return names;
}

std::vector<Schema::UnknownKeyword> Schema::FindUnknownKeywords() const {
  const std::vector<std::string_view> known = ListKeywords();
  std::vector<UnknownKeyword> unknown;
  for (const Subschema& subschema : compiled_->subschemas) {
    for (const Member& member : subschema.source->members) {
      // By convention, names that begin with x- are meant for other tools.
      if (member.name.starts_with("x-") || std::ranges::count(known, member.name) != 0) continue;
      unknown.push_back({subschema.location, member.name});
    }
  }
  return unknown;
}

bool Schema::has_rules() const { return !compiled_->subschemas.front().rules.empty(); }

size_t Schema::memory_bytes_max() const { return compiled_->memory_bytes_max; }

}  // namespace keel::schema
