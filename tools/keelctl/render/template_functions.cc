// The functions of templates. They have the names of consul-template, and those of confd where the
// two do not conflict.
#include <fnmatch.h>
#include <re2/re2.h>

#include <algorithm>
#include <cctype>
#include <compare>
#include <set>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/config/formats.h"
#include "tools/keelctl/render/template.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl::templates {
namespace {

using schema::Value;
using Returned = Result<Value>;

const std::string& TextAt(const Call& call, size_t at) { return call.arguments[at].text; }
int64_t NumberAt(const Call& call, size_t at) {
  return ParseNumber<int64_t>(TextAt(call, at)).value_or(0);
}

Value MakePair(const std::string& key, const std::string& value) {
  return Value::Map({{"Key", Value::String(key)}, {"Value", Value::String(value)}}).value();
}

template <class Strings>
Value MakeList(const Strings& texts) {
  Value list = Value::List({});
  for (const std::string& text : texts) list.items.push_back(Value::String(text));
  return list;
}

// ---- keys ----

Returned GetKey(const Call& call) {
  KEEL_ASSIGN_OR_RETURN(std::optional<std::string> value, call.source.get(TextAt(call, 0)));
  if (value.has_value()) return Value::String(*std::move(value));
  if (call.arguments.size() == 2) return call.arguments[1];
  return InvalidArgument(Quote(TextAt(call, 0)) + " does not exist: put it, or use keyOrDefault");
}

Returned HasKey(const Call& call) {
  KEEL_ASSIGN_OR_RETURN(const auto value, call.source.get(TextAt(call, 0)));
  return Value::Bool(value.has_value());
}

template <bool kIsRecursive>
Returned ListKeys(const Call& call) {
  KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, call.source.list(AsDirectory(TextAt(call, 0))));
  Value list = Value::List({});
  for (const auto& [name, value] : keys) {
    if (kIsRecursive || name.find('/') == std::string::npos)
      list.items.push_back(MakePair(name, value));
  }
  return list;
}

Returned ListDirectories(const Call& call) {
  KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, call.source.list(AsDirectory(TextAt(call, 0))));
  std::set<std::string> names;
  for (const auto& [name, value] : keys) {
    if (name.find('/') != std::string::npos) names.insert(name.substr(0, name.find('/')));
  }
  return MakeList(names);
}

template <bool kOnlyValues>
Returned MatchKeys(const Call& call) {
  const std::string& pattern = TextAt(call, 0);
  const std::string prefix = pattern.substr(0, pattern.find_first_of("*?[\\"));
  KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, call.source.list(prefix));
  Value list = Value::List({});
  for (const auto& [name, value] : keys) {
    if (fnmatch(pattern.c_str(), (prefix + name).c_str(), FNM_PATHNAME) != 0) continue;
    list.items.push_back(kOnlyValues ? Value::String(value) : MakePair(prefix + name, value));
  }
  return list;
}

Returned GetDocument(const Call& call) {
  KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, call.source.list(AsDirectory(TextAt(call, 0))));
  return schema::BuildTree(keys, schema::Parse::kReversible);
}

Returned GetVariable(const Call& call) {
  const std::string text = call.source.variable(TextAt(call, 0));
  return text.empty() && call.arguments.size() == 2 ? call.arguments[1] : Value::String(text);
}

// ---- services ----

Returned ListService(const Call& call) {
  KEEL_ASSIGN_OR_RETURN(const auto instances, call.source.service(TextAt(call, 0)));
  Value list = Value::List({});
  for (const client::ServiceInstance& instance : instances) {
    if (!IsHostAndPort(instance.address)) continue;
    std::vector<schema::Member> labels;
    for (const auto& [name, value] : instance.labels)
      labels.push_back({name, Value::String(value)});
    list.items.push_back(Value::Map({{"Address", Value::String(instance.address)},
                                     {"Weight", Value::Number(std::to_string(instance.weight))},
                                     {"Labels", Value::Map(std::move(labels)).value()}})
                             .value());
  }
  return list;
}

// ---- text ----

Returned MatchPattern(const Call& call) {
  const RE2 pattern(TextAt(call, 0), RE2::Quiet);
  if (!pattern.ok()) return InvalidArgument("invalid pattern: " + pattern.error());
  return Value::Bool(RE2::PartialMatch(TextAt(call, 1), pattern));
}

Returned SplitText(const Call& call) {
  const std::string& separator = TextAt(call, 0);
  const std::string& text = TextAt(call, 1);
  if (separator.empty()) return InvalidArgument("the separator is empty");
  std::vector<std::string> parts;
  for (size_t begin = 0; !text.empty() && begin <= text.size();) {
    parts.push_back(text.substr(begin, text.find(separator, begin) - begin));
    begin += parts.back().size() + separator.size();
  }
  return MakeList(parts);
}

Returned JoinItems(const Call& call) {
  std::vector<std::string> parts;
  for (const Value& item : call.arguments[1].items) parts.push_back(TextOf(item));
  return Value::String(Join(parts, TextAt(call, 0)));
}

std::string ReplaceAll(std::string_view text,
                       std::pair<std::string_view, std::string_view> change) {
  std::string out;
  for (size_t at = 0;
       !change.first.empty() && (at = text.find(change.first)) != std::string::npos;) {
    out.append(text.substr(0, at)).append(change.second);
    text.remove_prefix(at + change.first.size());
  }
  return out.append(text);
}

Returned Indent(const Call& call) {
  const std::string spaces(static_cast<size_t>(std::clamp<int64_t>(NumberAt(call, 0), 0, 1000)),
                           ' ');
  return Value::String(spaces + ReplaceAll(TextAt(call, 1), {"\n", "\n" + spaces}));
}

template <bool kIsUpper>
Returned ChangeCase(const Call& call) {
  const std::string& text = TextAt(call, 0);
  return Value::String(kIsUpper ? UpperCase(text) : LowerCase(text));
}

Returned FormatText(const Call& call) {
  std::string out;
  size_t next = 1;
  const std::string& format = TextAt(call, 0);
  for (size_t i = 0; i < format.size(); ++i) {
    if (format[i] != '%' || format[++i] == '%') {
      out += format[i];
      continue;
    }
    if (std::string_view("sdvq").find(format[i]) == std::string::npos ||
        next == call.arguments.size()) {
      return InvalidArgument("want %s, %d, %v or %q, and an argument for each");
    }
    const std::string text = TextOf(call.arguments[next++]);
    out += format[i] == 'q' ? Quote(text) : text;
  }
  return Value::String(std::move(out));
}

Returned DecodeBase64Text(const Call& call) {
  std::optional<std::string> bytes = DecodeBase64(TextAt(call, 0));
  if (!bytes.has_value()) return InvalidArgument("the text is not base64");
  return Value::String(*std::move(bytes));
}

// ---- values ----

Returned ReadJson(const Call& call) { return schema::ParseJson(TextAt(call, 0)); }

Returned ReadBool(const Call& call) {
  const std::string& text = TextAt(call, 0);
  if (text == "true" || text == "1") return Value::Bool(true);
  if (text == "false" || text == "0" || text.empty()) return Value::Bool(false);
  return InvalidArgument("want true or false");
}

Returned SelectItem(const Call& call) {
  const Value* value = call.arguments.data();
  for (const Value& step : call.arguments.subspan(1)) {
    const size_t at = ParseNumber<size_t>(step.text).value_or(SIZE_MAX);
    value = at < value->items.size() ? &value->items[at] : value->Find(step.text);
    if (value == nullptr) return Value();
  }
  return *value;
}

Returned CountItems(const Call& call) {
  const Value& value = call.arguments[0];
  if (value.kind == Value::Kind::kNull) return Value::Number("0");
  return Value::Number(
      std::to_string(value.text.size() + value.items.size() + value.members.size()));
}

// The values of keys are text, so text is compared as a number if the other side is a number.
std::partial_ordering Order(const Value& a, const Value& b) {
  const auto x = ParseNumber<double>(a.text);
  const auto y = ParseNumber<double>(b.text);
  if (a.kind != Value::Kind::kNumber && b.kind != Value::Kind::kNumber)
    return TextOf(a) <=> TextOf(b);
  return x && y ? *x <=> *y : std::partial_ordering::unordered;
}

template <bool (*kHolds)(std::partial_ordering)>
Returned CompareValues(const Call& call) {
  const auto others = call.arguments.subspan(1);
  return Value::Bool(std::any_of(others.begin(), others.end(), [&](const Value& other) {
    return kHolds(Order(call.arguments[0], other));
  }));
}
bool IsEqual(std::partial_ordering order) { return std::is_eq(order); }
bool IsUnequal(std::partial_ordering order) { return std::is_neq(order); }
bool IsLess(std::partial_ordering order) { return std::is_lt(order); }
bool IsAtMost(std::partial_ordering order) { return std::is_lteq(order); }
bool IsGreater(std::partial_ordering order) { return std::is_gt(order); }
bool IsAtLeast(std::partial_ordering order) { return std::is_gteq(order); }

template <char kOperator>
Returned Calculate(const Call& call) {
  const int64_t a = NumberAt(call, 0);
  const int64_t b = NumberAt(call, 1);
  int64_t result = 0;
  const bool fails = kOperator == '+'   ? __builtin_add_overflow(a, b, &result)
                     : kOperator == '-' ? __builtin_sub_overflow(a, b, &result)
                     : kOperator == '*' ? __builtin_mul_overflow(a, b, &result)
                                        : b == 0 || (a == INT64_MIN && b == -1);
  if (fails) return InvalidArgument("the result is not a number of 64 bits");
  return Value::Number(std::to_string(kOperator == '/' ? a / b : result));
}

// The runner stops at the argument that decides `and` or `or`.
Returned TakeLast(const Call& call) { return call.arguments.back(); }

constexpr Function kFunctions[] = {
    {"key", "t", GetKey},
    {"keyOrDefault", "ta", GetKey},
    {"getv", "t?a", GetKey},
    {"keyExists", "t", HasKey},
    {"exists", "t", HasKey},
    {"ls", "t", ListKeys<false>},
    {"tree", "t", ListKeys<true>},
    {"lsdir", "t", ListDirectories},
    {"gets", "t", MatchKeys<false>},
    {"getvs", "t", MatchKeys<true>},
    {"config", "t", GetDocument},
    {"service", "t", ListService},
    {"fromCache", "", [](const Call& c) -> Returned { return Value::Bool(c.source.from_cache); }},
    {"env", "t?a", GetVariable},
    {"getenv", "t?a", GetVariable},
    {"parseJSON", "t", ReadJson},
    {"json", "t", ReadJson},
    {"jsonArray", "t", ReadJson},
    {"parseBool", "t", ReadBool},
    {"parseInt", "n",
     [](const Call& c) -> Returned { return Value::Number(std::to_string(NumberAt(c, 0))); }},
    {"toJSON", "a",
     [](const Call& c) -> Returned { return Value::String(ToJson(c.arguments[0])); }},
    {"toJSONPretty", "a",
     [](const Call& c) -> Returned {
       return Value::String(ToJson(c.arguments[0], schema::JsonStyle::kIndented));
     }},
    {"toYAML", "a",
     [](const Call& c) -> Returned { return Value::String(ToYaml(c.arguments[0])); }},
    {"base64Encode", "t",
     [](const Call& c) -> Returned { return Value::String(EncodePaddedBase64(TextAt(c, 0))); }},
    {"base64Decode", "t", DecodeBase64Text},
    {"regexMatch", "tt", MatchPattern},
    {"split", "tt", SplitText},
    {"join", "tl", JoinItems},
    {"replaceAll", "ttt",
     [](const Call& c) -> Returned {
       return Value::String(ReplaceAll(TextAt(c, 2), {TextAt(c, 0), TextAt(c, 1)}));
     }},
    {"trimSpace", "t",
     [](const Call& c) -> Returned { return Value::String(std::string(Trim(TextAt(c, 0)))); }},
    {"base", "t",
     [](const Call& c) -> Returned {
       return Value::String(TextAt(c, 0).substr(TextAt(c, 0).rfind('/') + 1));
     }},
    {"toUpper", "t", ChangeCase<true>},
    {"toLower", "t", ChangeCase<false>},
    {"indent", "nt", Indent},
    {"printf", "t?a*", FormatText},
    {"index", "at*", SelectItem},
    {"len", "a", CountItems},
    {"default", "aa",
     [](const Call& c) -> Returned { return c.arguments[IsTruthy(c.arguments[1]) ? 1 : 0]; }},
    {"and", "a*", TakeLast},
    {"or", "a*", TakeLast},
    {"not", "a", [](const Call& c) -> Returned { return Value::Bool(!IsTruthy(c.arguments[0])); }},
    {"eq", "aa*", CompareValues<IsEqual>},
    {"ne", "aa", CompareValues<IsUnequal>},
    {"lt", "aa", CompareValues<IsLess>},
    {"le", "aa", CompareValues<IsAtMost>},
    {"gt", "aa", CompareValues<IsGreater>},
    {"ge", "aa", CompareValues<IsAtLeast>},
    {"add", "nn", Calculate<'+'>},
    {"sub", "nn", Calculate<'-'>},
    {"mul", "nn", Calculate<'*'>},
    {"div", "nn", Calculate<'/'>},
};

std::string LettersOf(const Function& function) {
  std::string letters(function.parameters);
  std::erase_if(letters, [](char c) { return c == '?' || c == '*'; });
  return letters;
}

}  // namespace

// An instance chooses its own address. Any other text there could break a proxy's configuration,
// or add to it.
bool IsHostAndPort(const std::string& address) {
  static const RE2 pattern(R"((?:\w[\w.-]*|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5}))");
  std::string port;
  return RE2::FullMatch(address, pattern, &port) && ParseNumber<uint16_t>(port).value_or(0) != 0;
}

const Function* FindFunction(std::string_view name) {
  const auto* found = std::ranges::find(kFunctions, name, &Function::name);
  return found == std::end(kFunctions) ? nullptr : found;
}

Status CheckCount(const Function& function, size_t count) {
  const size_t listed = LettersOf(function).size();
  const size_t least = std::min(function.parameters.find('?'), listed);
  if (count >= least && (count <= listed || function.parameters.ends_with('*'))) return {};
  return InvalidArgument(std::string(function.name) + " has " + std::to_string(count) +
                         " arguments: want " + std::to_string(count < least ? least : listed));
}

Result<Value> CallFunction(const Function& function, const Call& call) {
  const std::string letters = LettersOf(function);
  for (size_t i = 0; i < call.arguments.size(); ++i) {
    const Value& argument = call.arguments[i];
    const char letter = letters[std::min(i, letters.size() - 1)];
    std::string wanted;
    if (letter == 't' && !argument.is_scalar()) wanted = "text";
    if (letter == 'n' && !ParseNumber<int64_t>(argument.text)) wanted = "a whole number";
    if (letter == 'l' && argument.kind != Value::Kind::kList) wanted = "a list";
    if (wanted.empty()) continue;
    return InvalidArgument(std::string(function.name) + ": argument " + std::to_string(i + 1) +
                           " must be " + wanted);
  }
  Result<Value> result = function.run(call);
  return result.ok() ? std::move(result) : result.status().WithContext(function.name);
}

bool IsTruthy(const Value& value) {
  if (value.kind == Value::Kind::kString) return !value.text.empty();
  if (value.kind == Value::Kind::kNumber) return ParseNumber<double>(value.text) != 0.0;
  return value.text == "true" || !value.items.empty() || !value.members.empty();
}

std::string TextOf(const Value& value) { return value.is_scalar() ? value.text : ToJson(value); }

}  // namespace keel::ctl::templates
