// Text templates in the syntax of Go's text/template, which confd and consul-template use too.
// docs/guides/config.md lists the actions and functions.
//
// Mistakes in a template are INVALID_ARGUMENT with its line. A Template is an immutable value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "keel/services.h"
#include "schema/tree.h"
#include "schema/value.h"

namespace keel::ctl::templates {

// The data that the functions of a template read.
struct Source {
  std::function<Result<std::optional<std::string>>(const std::string& key)> get;
  // Returns the keys without the prefix.
  std::function<Result<schema::Keys>(const std::string& prefix)> list;
  // Returns an environment variable; empty if it is not set.
  std::function<std::string(const std::string& name)> variable;
  std::function<Result<std::vector<client::ServiceInstance>>(const std::string& name)> service;
  // Whether the data comes from the cache, and the cluster has not confirmed it.
  bool from_cache = false;
};

struct Call {
  const Source& source;
  std::span<const schema::Value> arguments;
};
struct Function {
  std::string_view name;
  // One letter for each argument: t is text, n a whole number, l a list and a anything. Arguments
  // after ? are optional, and * repeats the last one.
  std::string_view parameters;
  Result<schema::Value> (*run)(const Call& call);
};
[[nodiscard]] const Function* FindFunction(std::string_view name);
// Returns an error unless the function takes this many arguments.
Status CheckCount(const Function& function, size_t count);
// Checks the kinds of the arguments, and runs the function.
[[nodiscard]] Result<schema::Value> CallFunction(const Function& function, const Call& call);
// Returns whether the function `service` lists an instance with this address.
[[nodiscard]] bool IsHostAndPort(const std::string& address);
[[nodiscard]] bool IsTruthy(const schema::Value& value);
// Returns a value as a template prints it: lists and maps as JSON.
[[nodiscard]] std::string TextOf(const schema::Value& value);

// A pipeline is nested calls here: `a | f b` is f(b, a).
struct Expression {
  enum class Kind : uint8_t { kConstant, kVariable, kCall };
  Kind kind = Kind::kConstant;
  schema::Value constant;
  std::string variable;  // "." or "$name"
  const Function* function = nullptr;
  std::vector<Expression> arguments;
  std::vector<std::string> fields;  // selected from the result
};

struct Node {
  enum class Kind : uint8_t { kText, kPrint, kDeclare, kAssign, kIf, kWith, kRange };
  Kind kind = Kind::kText;
  size_t line = 0;
  std::string text;
  std::vector<std::string> variables;  // these get the result
  Expression expression;
  std::vector<Node> body;
  std::vector<Node> otherwise;
};

class Template {
 public:
  [[nodiscard]] static Result<Template> Parse(std::string_view text);
  [[nodiscard]] Result<std::string> Render(const Source& source) const;

 private:
  std::vector<Node> nodes_;
};

}  // namespace keel::ctl::templates
