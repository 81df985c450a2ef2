#include "base/document/value.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/bytes.h"
#include "base/text.h"

namespace keel::document {

namespace {

// Receives the events of nlohmann's parser, which does not recurse and so survives any nesting.
class ValueBuilder {
 public:
  explicit ValueBuilder(const JsonLimits& limits) : limits_(limits) {}

  Result<Value> TakeResult() {
    KEEL_RETURN_IF_ERROR(status_);
    return std::move(result_);
  }

  // NOLINTBEGIN(readability-identifier-naming): the parser dictates these names.
  bool null() { return Add({}); }
  bool boolean(bool is_true) { return Add(Value::Bool(is_true)); }
  bool number_integer(int64_t number) { return Add(Value::Number(std::to_string(number))); }
  bool number_unsigned(uint64_t number) { return Add(Value::Number(std::to_string(number))); }
  bool number_float(double /*number*/, const std::string& text) { return Add(Value::Number(text)); }
  bool string(std::string& text) { return Add(Value::String(text)); }
  static bool binary(nlohmann::json::binary_t& /*bytes*/) { return false; }
  bool start_object(size_t /*size*/) { return Open(); }
  bool start_array(size_t /*size*/) { return Open(); }
  bool key(std::string& name) {
    open_.back().members.push_back({.name = name});
    return true;
  }
  bool end_object() {
    Result<Value> map = Value::Map(Close().members);
    return map.ok() ? Add(*std::move(map)) : Fail(map.status());
  }
  bool end_array() { return Add(Value::List(Close().items)); }
  bool parse_error(size_t /*position*/, const std::string& /*token*/, const std::exception& error) {
    // The rest of the message quotes the text, which may be a secret.
    std::string_view words = error.what();
    words.remove_prefix(words.find("] ") + 2);
    words = words.substr(0, std::min(words.find("; last read"), words.find(" parsing '")));
    return Fail(InvalidArgument(std::string(words)));
  }
  // NOLINTEND(readability-identifier-naming)

 private:
  bool Fail(Status status) {
    status_ = std::move(status);
    return false;
  }
  bool Open() {
    open_.emplace_back();
    return open_.size() <= limits_.depth_max ||
           Fail(InvalidArgument("more than " + std::to_string(limits_.depth_max) +
                                " levels of nesting"));
  }
  Value Close() {
    Value closed = std::move(open_.back());
    open_.pop_back();
    return closed;
  }
  bool Add(Value value) {
    if (++count_ > limits_.values_max) {
      return Fail(InvalidArgument("more than " + std::to_string(limits_.values_max) + " values"));
    }
    if (open_.empty()) {
      result_ = std::move(value);
    } else if (open_.back().members.empty()) {
      open_.back().items.push_back(std::move(value));
    } else {
      open_.back().members.back().value = std::move(value);
    }
    return true;
  }

  const JsonLimits limits_;
  std::vector<Value> open_;
  Value result_;
  Status status_;
  size_t count_ = 0;
};

// `line` is the text that starts a line at this depth. It is empty in the compact style.
void AppendJson(const Value& value, const std::string& line, std::string* out) {
  if (value.kind == Value::Kind::kString) {
    return AppendJsonString(out, value.text, JsonEscapes::kRequired);
  }
  if (value.is_scalar()) {
    *out += value.text;
    return;
  }
  const bool is_map = value.kind == Value::Kind::kMap;
  const size_t count = is_map ? value.members.size() : value.items.size();
  const std::string inner = line.empty() ? "" : line + "  ";
  *out += is_map ? '{' : '[';
  for (size_t i = 0; i < count; ++i) {
    *out += (i == 0 ? "" : ",") + inner;
    if (is_map) {
      AppendJsonString(out, value.members[i].name, JsonEscapes::kRequired);
      *out += line.empty() ? ":" : ": ";
    }
    AppendJson(is_map ? value.members[i].value : value.items[i], inner, out);
  }
  if (count != 0) *out += line;
  *out += is_map ? '}' : ']';
}

}  // namespace

Value Value::String(std::string text) { return {.kind = Kind::kString, .text = std::move(text)}; }
Value Value::Bool(bool is_true) {
  return {.kind = Kind::kBool, .text = is_true ? "true" : "false"};
}
Value Value::Number(std::string text) { return {.kind = Kind::kNumber, .text = std::move(text)}; }
Value Value::List(std::vector<Value> items) {
  return {.kind = Kind::kList, .text = {}, .items = std::move(items)};
}

Result<Value> Value::Map(std::vector<Member> members) {
  std::sort(members.begin(), members.end(),
            [](const Member& a, const Member& b) { return a.name < b.name; });
  for (size_t i = 1; i < members.size(); ++i) {
    if (members[i - 1].name != members[i].name) continue;
    return InvalidArgument("the name " + QuoteName(members[i].name) + " occurs twice");
  }
  return Value{.kind = Kind::kMap, .text = {}, .members = std::move(members)};
}

const Value* Value::Find(std::string_view name) const {
  const auto found = std::partition_point(members.begin(), members.end(),
                                          [&](const Member& each) { return each.name < name; });
  return found != members.end() && found->name == name ? &found->value : nullptr;
}

Result<Value> ParseJson(std::string_view text, const JsonLimits& limits) {
  // The parser would ignore these, and everything after a zero byte. Other parsers do not.
  if (text.starts_with("\xEF\xBB\xBF")) return InvalidArgument("it begins with a byte order mark");
  if (text.find('\0') != std::string_view::npos) return InvalidArgument("it contains a zero byte");
  ValueBuilder builder(limits);
  nlohmann::json::sax_parse(text.begin(), text.end(), &builder);
  return builder.TakeResult();
}

std::string ToJson(const Value& value, JsonStyle style) {
  std::string out;
  AppendJson(value, style == JsonStyle::kIndented ? "\n" : "", &out);
  return out;
}

std::string QuoteName(std::string_view name) { return "\"" + ToPrintable(name, 200) + "\""; }

}  // namespace keel::document
