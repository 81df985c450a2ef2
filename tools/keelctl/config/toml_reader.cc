// Debian's shared library has the code, which would take long to compile.
#define TOML_HEADER_ONLY 0
#define TOML_SHARED_LIB 1
#include <toml++/toml.h>

#include <charconv>
#include <cmath>
#include <sstream>

#include "tools/keelctl/config/formats.h"

namespace keel::ctl {
namespace {

// JSON has no infinity and no NaN, so they become strings.
document::Value FromTomlFloat(double number) {
  char digits[32];
  const std::string text(digits, std::to_chars(digits, std::end(digits), number).ptr);
  if (!std::isfinite(number)) return document::Value::String(text);
  return document::Value::Number(text.find_first_of(".e") == std::string::npos ? text + ".0"
                                                                               : text);
}

Result<document::Value> FromToml(const toml::node& node, size_t depth) {
  using document::Value;
  if (depth > kFileLimits.depth_max) return InvalidArgument("too many levels of nesting");
  if (const auto* table = node.as_table()) {
    std::vector<document::Member> members;
    for (const auto& [name, child] : *table) {
      members.push_back({.name = std::string(name.str())});
      KEEL_ASSIGN_OR_RETURN(members.back().value, FromToml(child, depth + 1));
    }
    return Value::Map(std::move(members));
  }
  if (const auto* array = node.as_array()) {
    std::vector<Value> items;
    for (const toml::node& child : *array) {
      KEEL_ASSIGN_OR_RETURN(items.emplace_back(), FromToml(child, depth + 1));
    }
    return Value::List(std::move(items));
  }
  if (const auto* text = node.as_string()) return Value::String(text->get());
  if (const auto* flag = node.as_boolean()) return Value::Bool(flag->get());
  if (const auto* number = node.as_integer()) return Value::Number(std::to_string(number->get()));
  if (const auto* number = node.as_floating_point()) return FromTomlFloat(number->get());
  std::ostringstream text;
  if (const auto* date = node.as_date()) text << date->get();
  if (const auto* time = node.as_time()) text << time->get();
  if (const auto* moment = node.as_date_time()) text << moment->get();
  return Value::String(text.str());
}

}  // namespace

Result<document::Value> ParseToml(std::string_view text) {
  try {
    return FromToml(toml::parse(text), 0);
  } catch (const toml::parse_error& error) {
    return InvalidArgument("line " + std::to_string(error.source().begin.line) + ", column " +
                           std::to_string(error.source().begin.column) + ": " +
                           std::string(error.description()));
  }
}

}  // namespace keel::ctl
