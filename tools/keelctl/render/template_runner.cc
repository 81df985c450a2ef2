#include <utility>

#include "tools/keelctl/render/template.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl::templates {
namespace {

constexpr size_t kRenderedBytesMax = size_t{256} << 20;

class Runner {
 public:
  explicit Runner(const Source& source) : source_(source) {}

  Result<std::string> Run(const std::vector<Node>& nodes) {
    const Status status = RunNodes(nodes);
    KEEL_RETURN_IF_ERROR(status.WithContext("line " + std::to_string(line_)));
    return std::move(out_);
  }

 private:
  using Value = schema::Value;

  Status RunNodes(const std::vector<Node>& nodes) {
    for (const Node& node : nodes) {
      if (out_.size() > kRenderedBytesMax)
        return InvalidArgument("the text is larger than 256 MiB");
      if (node.kind == Node::Kind::kText) {
        out_ += node.text;
        continue;
      }
      line_ = node.line;
      KEEL_ASSIGN_OR_RETURN(Value value, Evaluate(node.expression));
      KEEL_RETURN_IF_ERROR(RunAction(node, std::move(value)));
    }
    return {};
  }

  // The variables end with the block.
  Status RunBlock(const std::vector<Node>& nodes, std::vector<schema::Member> variables) {
    const size_t outer = variables_.size();
    for (schema::Member& variable : variables) variables_.push_back(std::move(variable));
    Status status = RunNodes(nodes);
    variables_.resize(outer);
    return status;
  }

  Status RunAction(const Node& node, Value value) {
    if (node.kind == Node::Kind::kRange) return RunRange(node, value);
    if (node.kind == Node::Kind::kPrint) {
      out_ += TextOf(value);
    } else if (node.kind == Node::Kind::kDeclare) {
      variables_.push_back({node.variables[0], std::move(value)});
    } else if (node.kind == Node::Kind::kAssign) {
      KEEL_ASSIGN_OR_RETURN(Value* const variable, FindVariable(node.variables[0]));
      *variable = std::move(value);
    } else {
      std::vector<schema::Member> variables;
      if (!node.variables.empty()) variables.push_back({node.variables[0], value});
      if (node.kind == Node::Kind::kWith && IsTruthy(value)) variables.push_back({".", value});
      return RunBlock(IsTruthy(value) ? node.body : node.otherwise, std::move(variables));
    }
    return {};
  }

  Status RunRange(const Node& node, const Value& value) {
    if (value.is_scalar() && value.kind != Value::Kind::kNull) {
      return InvalidArgument("range needs a list or a map; parseJSON makes one from text");
    }
    const bool is_list = value.kind == Value::Kind::kList;
    const size_t count = is_list ? value.items.size() : value.members.size();
    for (size_t i = 0; i < count; ++i) {
      const Value& item = is_list ? value.items[i] : value.members[i].value;
      std::vector<schema::Member> variables = {{".", item}};
      if (!node.variables.empty()) variables.push_back({node.variables.back(), item});
      if (node.variables.size() == 2) {
        variables.push_back({node.variables[0], is_list ? Value::Number(std::to_string(i))
                                                        : Value::String(value.members[i].name)});
      }
      KEEL_RETURN_IF_ERROR(RunBlock(node.body, std::move(variables)));
    }
    return count == 0 ? RunBlock(node.otherwise, {}) : Status();
  }

  Result<Value*> FindVariable(const std::string& name) {
    for (auto at = variables_.rbegin(); at != variables_.rend(); ++at) {
      if (at->name == name) return &at->value;
    }
    return InvalidArgument(name == "." ? "the dot has a value only within range and with"
                                       : "the variable " + name + " is not declared");
  }

  Result<Value> Evaluate(const Expression& expression) {
    Value result;
    const Value* value = &expression.constant;
    if (expression.kind == Expression::Kind::kVariable) {
      KEEL_ASSIGN_OR_RETURN(value, FindVariable(expression.variable));
    } else if (expression.kind == Expression::Kind::kCall) {
      KEEL_ASSIGN_OR_RETURN(result, EvaluateCall(expression));
      value = &result;
    }
    for (const std::string& field : expression.fields) {
      value = value->Find(field);
      if (value == nullptr) {
        return InvalidArgument("there is no field " + Quote(field) +
                               "; use index for an optional one");
      }
    }
    return *value;
  }

  Result<Value> EvaluateCall(const Expression& call) {
    const std::string_view name = call.function->name;
    std::vector<Value> arguments;
    for (const Expression& argument : call.arguments) {
      KEEL_ASSIGN_OR_RETURN(arguments.emplace_back(), Evaluate(argument));
      // The arguments after the deciding one may be invalid: `and (exists "a") (key "a")`.
      if (name == (IsTruthy(arguments.back()) ? "or" : "and")) break;
    }
    return CallFunction(*call.function, {.source = source_, .arguments = arguments});
  }

  const Source& source_;
  std::vector<schema::Member> variables_;  // the innermost is last
  std::string out_;
  size_t line_ = 1;
};

}  // namespace

Result<std::string> Template::Render(const Source& source) const {
  return Runner(source).Run(nodes_);
}

}  // namespace keel::ctl::templates
