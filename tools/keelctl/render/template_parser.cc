#include <algorithm>
#include <cctype>
#include <utility>

#include "tools/keelctl/render/template.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl::templates {
namespace {

constexpr std::string_view kSpaces = " \t\r\n";
constexpr size_t kTemplateDepthMax = 200;

class Parser {
 public:
  explicit Parser(std::string_view text) : rest_(text), counted_(text.data()) {}

  Result<std::vector<Node>> Run() {
    std::vector<Node> nodes;
    const Result<std::string> ending = ReadNodes(&nodes, 0);
    Status status = ending.status();
    if (ending.ok() && !ending->empty()) {
      status = InvalidArgument("{{" + *ending + "}} has no if, with or range");
    }
    KEEL_RETURN_IF_ERROR(status.WithContext("line " + std::to_string(CountLines())));
    return nodes;
  }

 private:
  size_t CountLines() {
    line_ += std::count(std::exchange(counted_, rest_.data()), rest_.data(), '\n');
    return line_;
  }
  void SkipSpaces() {
    rest_.remove_prefix(std::min(rest_.find_first_not_of(kSpaces), rest_.size()));
  }
  bool Take(std::string_view token) {
    SkipSpaces();
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  std::string TakeName() {
    const auto is_letter = [](unsigned char c) {
      return std::isalnum(c) != 0 || c == '_' || c >= 0x80;
    };
    std::string name(rest_.begin(), std::find_if_not(rest_.begin(), rest_.end(), is_letter));
    rest_.remove_prefix(name.size());
    return name;
  }
  bool TakeWord(std::string_view word) {
    SkipSpaces();
    const std::string_view before = rest_;
    if (TakeName() == word) return true;
    rest_ = before;
    return false;
  }
  Status Unexpected(const std::string& wanted) const {
    const std::string_view found = rest_.substr(0, std::min<size_t>(rest_.find('\n'), 20));
    return InvalidArgument("want " + wanted + ", found " +
                           (rest_.empty() ? "the end" : Quote(found)));
  }
  Status Close() {
    if (!Take("-}}")) return Take("}}") ? Status() : Unexpected("}}");
    SkipSpaces();
    return {};
  }

  // Reads up to the next `else` or `end` of this level, and returns that word; "" at the end.
  Result<std::string> ReadNodes(std::vector<Node>* nodes, size_t depth) {
    while (!rest_.empty()) {
      std::string_view text = rest_.substr(0, rest_.find("{{"));
      rest_.remove_prefix(text.size());
      const bool has_action = Take("{{");
      if (rest_.size() > 1 && rest_[0] == '-' && kSpaces.find(rest_[1]) != std::string::npos) {
        rest_.remove_prefix(1);
        text = text.substr(0, text.find_last_not_of(kSpaces) + 1);
      }
      nodes->push_back({.text = std::string(text)});
      if (!has_action) break;
      for (const char* ending : {"else", "end"}) {
        if (TakeWord(ending)) return std::string(ending);
      }
      if (Take("/*")) {
        if (rest_.find("*/") == std::string::npos) return InvalidArgument("the comment has no */");
        rest_.remove_prefix(rest_.find("*/") + 2);
        KEEL_RETURN_IF_ERROR(Close());
      } else {
        KEEL_RETURN_IF_ERROR(ReadAction(&nodes->emplace_back(), depth + 1));
      }
    }
    return std::string();
  }

  Status ReadAction(Node* node, size_t depth) {
    node->line = CountLines();
    node->kind = TakeWord("if")      ? Node::Kind::kIf
                 : TakeWord("with")  ? Node::Kind::kWith
                 : TakeWord("range") ? Node::Kind::kRange
                                     : Node::Kind::kPrint;
    const bool has_body = node->kind != Node::Kind::kPrint;
    ReadVariables(node);
    KEEL_ASSIGN_OR_RETURN(node->expression, ReadPipeline(depth));
    KEEL_RETURN_IF_ERROR(Close());
    if (!has_body) return {};
    KEEL_ASSIGN_OR_RETURN(std::string ending, ReadNodes(&node->body, depth));
    if (ending == "else") {
      // `else if` shares the `end` of its `if`.
      const std::string_view before = rest_;
      const bool is_chained = TakeWord("if") || TakeWord("with");
      rest_ = before;
      if (is_chained) return ReadAction(&node->otherwise.emplace_back(), depth + 1);
      KEEL_RETURN_IF_ERROR(Close());
      KEEL_ASSIGN_OR_RETURN(ending, ReadNodes(&node->otherwise, depth));
    }
    if (ending == "end") return Close();
    return InvalidArgument("the action in line " + std::to_string(node->line) + " has no {{end}}");
  }

  // Reads `$a :=`, `$a =` or, for a range, `$a, $b :=`.
  void ReadVariables(Node* node) {
    const std::string_view before = rest_;
    if (Take("$")) node->variables.push_back("$" + TakeName());
    if (node->variables.empty()) return;
    if (node->kind == Node::Kind::kRange && Take(",") && Take("$")) {
      node->variables.push_back("$" + TakeName());
    }
    const bool is_alone = node->kind == Node::Kind::kPrint;
    if (Take(":=")) {
      if (is_alone) node->kind = Node::Kind::kDeclare;
    } else if (is_alone && Take("=")) {
      node->kind = Node::Kind::kAssign;
    } else {
      node->variables.clear();
      rest_ = before;
    }
  }

  bool EndsCommand() {
    SkipSpaces();
    return rest_.empty() || rest_[0] == '|' || rest_[0] == ')' || rest_[0] == '}' ||
           rest_.starts_with("-}");
  }

  Result<Expression> ReadPipeline(size_t depth) {
    std::optional<Expression> piped;
    do {
      if (++depth > kTemplateDepthMax) return InvalidArgument("too many levels of nesting");
      SkipSpaces();
      const std::string_view before = rest_;
      Expression call{.kind = Expression::Kind::kCall, .function = FindFunction(TakeName())};
      if (call.function == nullptr) {
        rest_ = before;
        KEEL_ASSIGN_OR_RETURN(Expression operand, ReadOperand(depth));
        if (piped.has_value()) return InvalidArgument("a function must follow |");
        piped = std::move(operand);
        continue;
      }
      while (!EndsCommand()) {
        KEEL_ASSIGN_OR_RETURN(call.arguments.emplace_back(), ReadOperand(depth));
      }
      if (piped.has_value()) call.arguments.push_back(*std::move(piped));
      KEEL_RETURN_IF_ERROR(CheckCount(*call.function, call.arguments.size()));
      piped = std::move(call);
    } while (Take("|"));
    return *std::move(piped);
  }

  Result<Expression> ReadOperand(size_t depth) {
    Expression operand{.kind = Expression::Kind::kVariable, .variable = "."};
    if (Take("(")) {
      KEEL_ASSIGN_OR_RETURN(operand, ReadPipeline(depth));
      if (!Take(")")) return Unexpected(")");
    } else if (Take("$")) {
      operand.variable = "$" + TakeName();
    } else if (!rest_.starts_with('.')) {
      KEEL_ASSIGN_OR_RETURN(schema::Value constant, ReadConstant());
      return Expression{.constant = std::move(constant)};
    }
    while (rest_.starts_with('.')) {
      rest_.remove_prefix(1);
      if (std::string field = TakeName(); !field.empty())
        operand.fields.push_back(std::move(field));
    }
    return operand;
  }

  Result<schema::Value> ReadConstant() {
    if (rest_.starts_with('"') || rest_.starts_with('`')) {
      std::optional<std::string> text = TakeQuoted(&rest_);
      if (!text.has_value()) return InvalidArgument("a string has no end, or an invalid escape");
      return schema::Value::String(*std::move(text));
    }
    const std::string_view word = rest_.substr(0, rest_.find_first_of(" \t\r\n|()}"));
    if (word.empty()) return Unexpected("a value");
    Result<schema::Value> constant = schema::ParseJson(word == "nil" ? "null" : word);
    if (!constant.ok()) {
      return InvalidArgument(Quote(word) +
                             " is no value and no function; a call within a call needs ( )");
    }
    rest_.remove_prefix(word.size());
    return constant;
  }

  std::string_view rest_;
  const char* counted_;  // line_ is the line of this position
  size_t line_ = 1;
};

}  // namespace

Result<Template> Template::Parse(std::string_view text) {
  Template parsed;
  KEEL_ASSIGN_OR_RETURN(parsed.nodes_, Parser(text).Run());
  return parsed;
}

}  // namespace keel::ctl::templates
