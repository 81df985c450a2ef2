// Checks a value against the rules of a compiled schema.
#include <re2/re2.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <set>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "schema/compiled_schema.h"
#include "schema/schema.h"

namespace keel::schema {

namespace {

// Limits the stack. Only references that form a cycle or a long chain reach it.
constexpr size_t kCheckDepthMax = 500;
// The costs of the slower operations, in steps of a Budget.
constexpr size_t kStepsPerNumber = 16;
constexpr size_t kStepsPerExtremeNumber = 300;
constexpr size_t kStepsPerMatch = 4;
constexpr size_t kStepsPerVote = 8;
constexpr size_t kBytesPerStep = 16;
constexpr size_t kInstructionsPerStep = 4;

// The conversion of a number such as 1e-4000 takes microseconds.
size_t StepsToRead(const std::string& number) {
  const size_t digits = number.find_last_of("eE+-");
  const bool is_extreme = digits != std::string::npos && digits != 0 && number.size() - digits > 3;
  return kStepsPerNumber + number.size() + (is_extreme ? kStepsPerExtremeNumber : 0);
}

void AppendCanonical(const Value& value, Budget* budget, std::string* out) {
  const bool is_number = value.kind == Value::Kind::kNumber;
  if (!budget->Spend(is_number ? StepsToRead(value.text) : 2 + value.text.size() / kBytesPerStep))
    return;
  const auto append = [out](std::string_view text) {
    out->append(std::to_string(text.size())).append(":").append(text);
  };
  char digits[64];
  // Adding zero turns -0 into 0.
  if (is_number) std::snprintf(digits, sizeof(digits), "%La", NumberOf(value) + 0.0L);
  *out += static_cast<char>('a' + static_cast<int>(value.kind));
  append(is_number ? std::string_view(digits) : value.text);
  for (const Value& item : value.items) AppendCanonical(item, budget, out);
  for (const Member& member : value.members) {
    if (!budget->Spend(member.name.size() / kBytesPerStep)) return;
    append(member.name);
    AppendCanonical(member.value, budget, out);
  }
  *out += ';';
}

// The argument of a rule, as an error message shows it.
std::string Shown(const Rule& rule) { return ToPrintable(ToJson(*rule.argument), 200); }

std::string DescribeProblem(const Rule& rule) {
  const std::string unit = rule.applies_to == Value::Kind::kString ? " characters"
                           : rule.applies_to == Value::Kind::kList ? " items"
                                                                   : " properties";
  switch (rule.keyword) {
    case Keyword::kType:
      return "must be of type " + Shown(rule);
    case Keyword::kEnum:
      return (rule.name == "enum" ? "must be one of " : "must be ") + Shown(rule);
    case Keyword::kMinimum:
      return "must be at least " + Shown(rule);
    case Keyword::kMaximum:
      return "must be at most " + Shown(rule);
    case Keyword::kExclusiveMinimum:
      return "must be greater than " + Shown(rule);
    case Keyword::kExclusiveMaximum:
      return "must be less than " + Shown(rule);
    case Keyword::kMultipleOf:
      return "must be a multiple of " + Shown(rule);
    case Keyword::kMinSize:
      return "must have at least " + Shown(rule) + unit;
    case Keyword::kMaxSize:
      return "must have at most " + Shown(rule) + unit;
    case Keyword::kPattern:
      return "must match the " + std::string(rule.name) + " " + Shown(rule);
    case Keyword::kRequired:
      return "is required";
    case Keyword::kDependencies:
      return "is required by another property";
    case Keyword::kPropertyNames:
      return "must have a name that matches " + Shown(rule);
    case Keyword::kContains:
      return "has too few or too many items that match " + Shown(rule);
    case Keyword::kUniqueItems:
      return "must not repeat an earlier item";
    case Keyword::kAnyOf:
      return "must match one of " + Shown(rule);
    case Keyword::kOneOf:
      return "must match exactly one of " + Shown(rule);
    case Keyword::kNot:
      return "must not match " + Shown(rule);
    default:
      return "is not allowed";
  }
}

class SchemaChecker {
 public:
  explicit SchemaChecker(Budget* budget) : budget_(budget) {}

  std::optional<Violation> Run(const Subschema& root, const Value& value) {
    Check(root, value);
    // `not` turns a failure into a success, so these two must override the result.
    if (is_too_deep_) {
      return Violation{.rule = "#",
                       .problem = "cannot be checked: $ref leads in a circle or too deep"};
    }
    if (budget_->is_used_up()) {
      return Violation{
          .rule = "#",
          .problem = "is too much work to check: write less at once, or simplify the schema"};
    }
    return std::move(violation_);
  }

  // Returns the values of the tree's keys that count as strings. It replaces Run.
  std::set<const Value*> FindStrings(const Subschema& root, const Value& tree) {
    is_voting_ = true;
    Try(root, tree);
    std::set<const Value*> strings;
    for (const Vote& vote : votes_) {
      if (vote.is_for_string) strings.insert(vote.value);
    }
    for (const Vote& vote : votes_) {
      if (!vote.is_for_string) strings.erase(vote.value);
    }
    return strings;
  }

 private:
  // A rule accepts the value of a key only as a string, or only as JSON.
  struct Vote {
    const Value* value = nullptr;
    bool is_for_string = false;
  };

  bool Spend(size_t steps) { return budget_->Spend(steps) && !is_too_deep_; }

  bool Check(const Subschema& schema, const Value& value) {
    is_too_deep_ |= depth_ == kCheckDepthMax;
    if (!Spend(1 + schema.rules.size())) return false;
    ++depth_;
    bool holds = true;
    for (size_t i = 0; holds && i < schema.rules.size(); ++i) {
      const Rule& rule = schema.rules[i];
      if (rule.applies_to != Value::Kind::kNull && rule.applies_to != value.kind) continue;
      holds = is_voting_ ? MayHold(schema, rule, value)
                         : Holds(schema, rule, value) || Fail(schema, rule);
    }
    --depth_;
    return holds;
  }

  // Notes the violation, unless an inner rule has done so. Returns false.
  bool Fail(const Subschema& schema, const Rule& rule) {
    if (trials_ != 0 || violation_.has_value()) return false;
    violation_ = {.rule = schema.location + (rule.name.empty() ? "" : PointerStep(rule.name)),
                  .problem = DescribeProblem(rule)};
    return false;
  }
  // The path is built on the way back, so that a valid value costs no strings.
  bool AddToPath(std::string_view step) {
    if (trials_ == 0) violation_->path.emplace(violation_->path.begin(), step);
    return false;
  }
  bool FailAt(const Subschema& schema, const Rule& rule, std::string_view step) {
    return Fail(schema, rule) || AddToPath(step);
  }
  bool CheckAt(const Subschema& schema, const Value& value, std::string_view step) {
    return Check(schema, value) || (violation_.has_value() && AddToPath(step));
  }
  // A failure of this check is no violation by itself.
  bool Try(const Subschema& schema, const Value& value) {
    ++trials_;
    const bool holds = Check(schema, value);
    --trials_;
    return holds;
  }

  // Collects the votes of a rule. Returns false only if it fails whatever types the keys get.
  bool MayHold(const Subschema& schema, const Rule& rule, const Value& value) {
    const bool has_keys = value.kind == Value::Kind::kMap && value.as_string == nullptr;
    switch (rule.keyword) {
      case Keyword::kEnum:
        return has_keys || CastVote(schema, rule, value);
      case Keyword::kType:
        return CastVote(schema, rule, value);
      case Keyword::kFalse:
      case Keyword::kRef:
      case Keyword::kAllOf:
        return Holds(schema, rule, value);
      case Keyword::kAnyOf:
      case Keyword::kOneOf:
        return std::ranges::count_if(rule.subschemas, [&](const Subschema* part) {
                 return VoteInAlternative(*part, value);
               }) != 0;
      case Keyword::kIf:
        VoteInCondition(schema, *rule.subschemas[0], value);
        return true;
      default:
        return !has_keys || rule.applies_to != Value::Kind::kMap || Holds(schema, rule, value);
    }
  }

  bool CastVote(const Subschema& schema, const Rule& rule, const Value& value) {
    const bool as_json = Holds(schema, rule, value);
    const bool as_string = value.as_string ? Holds(schema, rule, *value.as_string) : as_json;
    if (as_json != as_string && Spend(kStepsPerVote)) votes_.push_back({&value, as_string});
    return as_json || as_string;
  }

  // An alternative that cannot match loses its votes.
  bool VoteInAlternative(const Subschema& alternative, const Value& value) {
    const size_t before = votes_.size();
    const bool may_match = Check(alternative, value);
    if (!may_match) votes_.resize(before);
    return may_match;
  }

  // The branch that the JSON selects votes. So do `if` and `then` if a string may select them.
  void VoteInCondition(const Subschema& schema, const Subschema& condition, const Value& value) {
    const auto vote_in = [&](Keyword keyword) {
      const Rule* branch = schema.Find(keyword);
      return branch == nullptr || VoteInAlternative(*branch->subschemas[0], value);
    };
    is_voting_ = false;
    const bool as_json = Try(condition, value);
    is_voting_ = true;
    vote_in(as_json ? Keyword::kThen : Keyword::kElse);
    const size_t before = votes_.size();
    if (as_json || !VoteInAlternative(condition, value)) return;
    bool wants_string = false;
    for (size_t i = before; i < votes_.size() && Spend(1); ++i) {
      wants_string |= votes_[i].is_for_string;
    }
    if (!wants_string || !vote_in(Keyword::kThen)) votes_.resize(before);
  }

  bool Holds(const Subschema& schema, const Rule& rule, const Value& value) {
    switch (rule.applies_to) {
      case Value::Kind::kNumber:
        return HoldsForNumber(rule, ReadNumber(value));
      case Value::Kind::kString:
        return HoldsForString(rule, value.text);
      case Value::Kind::kList:
        return HoldsForList(schema, rule, value.items);
      case Value::Kind::kMap:
        return HoldsForMap(schema, rule, value);
      default:
        return HoldsForAny(schema, rule, value);
    }
  }

  bool HoldsForAny(const Subschema& schema, const Rule& rule, const Value& value) {
    const std::vector<const Subschema*>& parts = rule.subschemas;
    const auto check = [&](const Subschema* part) { return Check(*part, value); };
    const auto matches = [&](const Subschema* part) { return Try(*part, value); };
    switch (rule.keyword) {
      case Keyword::kFalse:
        return false;
      case Keyword::kType:
        return HasType(rule, value);
      case Keyword::kEnum:
        return rule.allowed.contains(CanonicalForm(value, budget_));
      case Keyword::kRef:
      case Keyword::kAllOf:
        return std::all_of(parts.begin(), parts.end(), check);
      case Keyword::kAnyOf:
        return std::any_of(parts.begin(), parts.end(), matches);
      case Keyword::kOneOf:
        return std::count_if(parts.begin(), parts.end(), matches) == 1;
      case Keyword::kNot:
        return !matches(parts[0]);
      case Keyword::kIf: {
        const Rule* branch = schema.Find(matches(parts[0]) ? Keyword::kThen : Keyword::kElse);
        return branch == nullptr || check(branch->subschemas[0]);
      }
      default:
        return true;
    }
  }

  bool HasType(const Rule& rule, const Value& value) {
    constexpr std::string_view kNames[] = {"null",   "boolean", "number",
                                           "string", "array",   "object"};
    if (rule.allowed.contains(kNames[static_cast<size_t>(value.kind)])) return true;
    if (value.kind != Value::Kind::kNumber || !rule.allowed.contains("integer")) return false;
    const long double number = ReadNumber(value);
    return std::floor(number) == number;
  }

  long double ReadNumber(const Value& value) {
    return Spend(StepsToRead(value.text)) ? NumberOf(value) : 0;
  }

  static bool HoldsForNumber(const Rule& rule, long double number) {
    if (rule.keyword == Keyword::kMinimum) return number >= rule.number;
    if (rule.keyword == Keyword::kMaximum) return number <= rule.number;
    if (rule.keyword == Keyword::kExclusiveMinimum) return number > rule.number;
    if (rule.keyword == Keyword::kExclusiveMaximum) return number < rule.number;
    if (std::floor(rule.number) == rule.number) return std::fmod(number, rule.number) == 0;
    // Decimal fractions are not exact in binary.
    const long double quotient = number / rule.number;
    return std::abs(quotient - std::round(quotient)) <= std::abs(quotient) * 1e-18L;
  }

  static bool HoldsForSize(const Rule& rule, size_t size) {
    const auto number = static_cast<long double>(size);
    if (rule.keyword == Keyword::kMinSize) return number >= rule.number;
    return rule.keyword != Keyword::kMaxSize || number <= rule.number;
  }

  // The cost is that of RE2's slowest method, which a hostile pattern can force.
  bool Matches(const RE2& pattern, const std::string& text) {
    const auto instructions = static_cast<size_t>(pattern.ProgramSize());
    return Spend(kStepsPerMatch + text.size() * instructions / kInstructionsPerStep) &&
           RE2::PartialMatch(text, pattern);
  }

  bool HoldsForString(const Rule& rule, const std::string& text) {
    if (rule.keyword == Keyword::kPattern) {
      return rule.patterns.empty() || Matches(*rule.patterns[0], text);
    }
    const auto starts_character = [](char c) { return (c & 0xC0) != 0x80; };
    return Spend(text.size() / kBytesPerStep) &&
           HoldsForSize(rule, std::count_if(text.begin(), text.end(), starts_character));
  }

  bool HoldsForList(const Subschema& schema, const Rule& rule, const std::vector<Value>& items) {
    if (rule.keyword == Keyword::kPrefixItems || rule.keyword == Keyword::kItems) {
      const Rule* prefix = schema.Find(Keyword::kPrefixItems);
      const size_t listed = std::min(items.size(), prefix ? prefix->subschemas.size() : 0);
      const bool is_prefix = rule.keyword == Keyword::kPrefixItems;
      const size_t end = is_prefix ? std::min(items.size(), rule.subschemas.size()) : items.size();
      for (size_t i = is_prefix ? 0 : listed; i < end; ++i) {
        if (!CheckAt(*rule.subschemas[is_prefix ? i : 0], items[i], std::to_string(i)))
          return false;
      }
    } else if (rule.keyword == Keyword::kContains) {
      long double count = 0;
      for (const Value& item : items) count += Try(*rule.subschemas[0], item) ? 1 : 0;
      const Rule* least = schema.Find(Keyword::kMinContains);
      const Rule* most = schema.Find(Keyword::kMaxContains);
      return count >= (least ? least->number : 1) && (most == nullptr || count <= most->number);
    } else if (rule.keyword == Keyword::kUniqueItems && rule.argument->text == "true") {
      std::set<std::string> seen;
      for (size_t i = 0; i < items.size() && Spend(kStepsPerNumber); ++i) {
        if (seen.insert(CanonicalForm(items[i], budget_)).second) continue;
        return FailAt(schema, rule, std::to_string(i));
      }
    }
    return HoldsForSize(rule, items.size());
  }

  const Value* FindMember(const Value& map, const std::string& name) {
    return Spend(2 + name.size() / kBytesPerStep) ? map.Find(name) : nullptr;
  }

  bool HasMembers(const Subschema& schema, const Rule& rule, const Value& map,
                  const std::vector<Value>& names) {
    return std::all_of(names.begin(), names.end(), [&](const Value& name) {
      return FindMember(map, name.text) != nullptr || FailAt(schema, rule, name.text);
    });
  }

  bool HoldsForMap(const Subschema& schema, const Rule& rule, const Value& map) {
    if (rule.keyword == Keyword::kRequired)
      return HasMembers(schema, rule, map, rule.argument->items);
    if (rule.keyword == Keyword::kProperties || rule.keyword == Keyword::kDependencies) {
      for (size_t i = 0; i < rule.subschemas.size(); ++i) {
        const auto& [name, argument, line] = rule.argument->members[i];
        const Value* value = FindMember(map, name);
        if (value == nullptr) continue;
        const Subschema* part = rule.subschemas[i];
        const bool holds = rule.keyword == Keyword::kProperties ? CheckAt(*part, *value, name)
                           : part != nullptr                    ? Check(*part, map)
                                             : HasMembers(schema, rule, map, argument.items);
        if (!holds) return false;
      }
      return true;
    }
    if (rule.subschemas.empty()) return HoldsForSize(rule, map.members.size());
    return std::all_of(map.members.begin(), map.members.end(), [&](const Member& member) {
      return Spend(1 + member.name.size() / kBytesPerStep) && HoldsForMember(schema, rule, member);
    });
  }

  bool HoldsForMember(const Subschema& schema, const Rule& rule, const Member& member) {
    const auto& [name, value, line] = member;
    if (rule.keyword == Keyword::kPropertyNames) {
      return Try(*rule.subschemas[0], Value::String(name)) || FailAt(schema, rule, name);
    }
    if (rule.keyword == Keyword::kPatternProperties) {
      for (size_t i = 0; i < rule.patterns.size(); ++i) {
        if (Matches(*rule.patterns[i], name) && !CheckAt(*rule.subschemas[i], value, name)) {
          return false;
        }
      }
      return true;
    }
    const Rule* named = schema.Find(Keyword::kProperties);
    if (named != nullptr && FindMember(*named->argument, name) != nullptr) return true;
    if (const Rule* matched = schema.Find(Keyword::kPatternProperties)) {
      for (const auto& pattern : matched->patterns) {
        if (Matches(*pattern, name)) return true;
      }
    }
    return CheckAt(*rule.subschemas[0], value, name);
  }

  Budget* const budget_;
  size_t depth_ = 0;
  size_t trials_ = 0;  // running calls of Try
  bool is_too_deep_ = false;
  std::optional<Violation> violation_;
  bool is_voting_ = false;
  std::vector<Vote> votes_;
};

void TurnIntoStrings(const std::set<const Value*>& strings, Value* level) {
  for (Member& member : level->members) {
    if (member.value.as_string == nullptr) {
      TurnIntoStrings(strings, &member.value);
    } else if (strings.contains(&member.value)) {
      member.value = Value::String(member.value.as_string->text);
    }
  }
}

}  // namespace

std::string CanonicalForm(const Value& value, Budget* budget) {
  std::string out;
  AppendCanonical(value, budget, &out);
  return out;
}

long double NumberOf(const Value& number) { return std::strtold(number.text.c_str(), nullptr); }

std::string PointerStep(std::string_view name) {
  std::string step = "/";
  for (const char c : ToPrintable(name, 64)) {
    step += c == '~' ? "~0" : c == '/' ? "~1" : std::string(1, c);
  }
  return step;
}

Value Schema::ChooseTypes(Value tree, Budget* budget) const {
  TurnIntoStrings(SchemaChecker(budget).FindStrings(compiled_->subschemas.front(), tree), &tree);
  return tree;
}

std::optional<Violation> Schema::Check(const Value& value, Budget* budget) const {
  return SchemaChecker(budget).Run(compiled_->subschemas.front(), value);
}

}  // namespace keel::schema
