#include "base/document/yaml.h"

#include <yaml.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/text.h"

namespace keel::document {
namespace {

// The copies that aliases make can grow exponentially. So many of their bytes count as one value.
constexpr size_t kYamlBytesPerValue = 128;
// All copies together may be so many times as large as the text. Here each value counts with its
// text and this many further bytes.
constexpr size_t kAliasExpansionMax = 64;
constexpr size_t kAliasBytesPerValue = 16;
// libyaml compares each %TAG directive with all others, and copies its text for each use.
constexpr size_t kTagDirectivesMax = 16;
constexpr size_t kTagBytesMax = 64;

std::string YamlText(const yaml_char_t* text) {
  return text == nullptr ? "" : reinterpret_cast<const char*>(text);
}

Value ReadPlainScalar(const std::string& text) {
  if (text == "~" || text == "null" || text == "Null" || text == "NULL") return {};
  if (text == "true" || text == "True" || text == "TRUE") return Value::Bool(true);
  if (text == "false" || text == "False" || text == "FALSE") return Value::Bool(false);
  const bool is_number =
      text.find_first_not_of("0123456789+-.eE") == std::string::npos && ParseJson(text).ok();
  return is_number ? Value::Number(text) : Value::String(text);
}

class YamlReader {
 public:
  YamlReader(std::string_view text, const JsonLimits& limits)
      : limits_(limits), copied_bytes_max_(kAliasExpansionMax * text.size()) {
    yaml_parser_initialize(&parser_);
    yaml_parser_set_encoding(&parser_, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(text.data()),
                                 text.size());
  }
  ~YamlReader() {
    yaml_event_delete(&event_);
    yaml_parser_delete(&parser_);
  }
  YamlReader(const YamlReader&) = delete;
  YamlReader& operator=(const YamlReader&) = delete;

  Result<std::vector<Value>> ReadDocuments() {
    std::vector<Value> documents;
    while (event_.type != YAML_STREAM_END_EVENT) {
      KEEL_RETURN_IF_ERROR(Next());
      if (event_.type != YAML_DOCUMENT_START_EVENT) continue;
      anchors_.clear();
      KEEL_RETURN_IF_ERROR(Next());
      KEEL_ASSIGN_OR_RETURN(documents.emplace_back(), ReadNode(0));
    }
    return documents;
  }

 private:
  struct Anchor {
    Value value;
    size_t values = 0;
    size_t text_bytes = 0;
    size_t height = 0;
  };

  static Status Error(const yaml_mark_t& mark, std::string_view words) {
    return InvalidArgument("line " + std::to_string(mark.line + 1) + ", column " +
                           std::to_string(mark.column + 1) + ": " + std::string(words));
  }
  Status Error(std::string_view words) const { return Error(event_.start_mark, words); }

  Status Next() {
    yaml_event_delete(&event_);
    if (yaml_parser_parse(&parser_, &event_) != 0) return {};
    const std::string problem = parser_.problem == nullptr ? "out of memory" : parser_.problem;
    if (parser_.error != YAML_READER_ERROR) return Error(parser_.problem_mark, problem);
    return InvalidArgument("byte " + std::to_string(parser_.problem_offset) + ": " + problem);
  }

  static void Measure(const Value& value, size_t depth, Anchor* anchor) {
    ++anchor->values;
    anchor->text_bytes += value.text.size();
    anchor->height = std::max(anchor->height, depth);
    for (const Value& item : value.items) Measure(item, depth + 1, anchor);
    for (const Member& member : value.members) {
      anchor->text_bytes += member.name.size();
      Measure(member.value, depth + 1, anchor);
    }
  }

  bool CountValues(size_t count) {
    values_ += count;
    return values_ <= limits_.values_max;
  }

  Status CountCopy(const Anchor& anchor, size_t depth) {
    copied_bytes_ += anchor.values * kAliasBytesPerValue + anchor.text_bytes;
    if (copied_bytes_ > copied_bytes_max_) {
      return Error("the aliases expand to more than " + std::to_string(kAliasExpansionMax) +
                   " times the size of the text: use fewer aliases, or smaller anchors");
    }
    const bool fits = CountValues(anchor.values + anchor.text_bytes / kYamlBytesPerValue) &&
                      depth + anchor.height <= limits_.depth_max;
    return fits ? Status() : Error("the aliases expand to too much data");
  }

  // The events of scalars, lists and maps all begin with an anchor and a tag.
  Status CheckTag() const {
    const std::string tag = YamlText(event_.data.scalar.tag);
    const bool is_standard = tag.starts_with("tag:yaml.org,2002:") && tag.size() <= kTagBytesMax;
    if (tag.empty() || tag == "!" || is_standard) return {};
    // The tag may be a password that lacks its quotes, so the error does not show it.
    return Error("this tag is not supported: put text that begins with ! in quotes");
  }

  // Reads the node that begins with the current event.
  Result<Value> ReadNode(size_t depth) {
    if (depth > limits_.depth_max) return Error("too many levels of nesting");
    if (!CountValues(1)) return Error("too many values");
    if (event_.type == YAML_ALIAS_EVENT) {
      const auto found = anchors_.find(YamlText(event_.data.alias.anchor));
      if (found == anchors_.end()) return Error("the alias has no anchor before it");
      KEEL_RETURN_IF_ERROR(CountCopy(found->second, depth));
      return found->second.value;
    }
    const std::string name = YamlText(event_.data.scalar.anchor);
    // An alias means the last anchor of its name in the text, even if that lies within this node.
    anchors_.erase(name);
    KEEL_RETURN_IF_ERROR(CheckTag());
    Result<Value> value = event_.type == YAML_SCALAR_EVENT           ? ReadScalar(false)
                          : event_.type == YAML_SEQUENCE_START_EVENT ? ReadList(depth)
                                                                     : ReadMap(depth);
    if (value.ok() && !name.empty() && !anchors_.contains(name)) {
      Anchor& anchor = anchors_[name];
      Measure(*value, 0, &anchor);
      KEEL_RETURN_IF_ERROR(CountCopy(anchor, depth));
      anchor.value = *value;
    }
    return value;
  }

  Result<Value> ReadScalar(bool is_name) {
    const auto& scalar = event_.data.scalar;
    std::string text(reinterpret_cast<const char*>(scalar.value), scalar.length);
    const std::string tag = YamlText(scalar.tag);
    if (tag == "tag:yaml.org,2002:binary") {
      std::erase_if(text, [](char c) { return c == ' ' || c == '\n'; });
      std::optional<std::string> bytes = DecodeBase64(text);
      if (!bytes.has_value()) return Error("!!binary needs base64");
      return Value::String(*std::move(bytes));
    }
    const bool is_string =
        tag.empty() ? scalar.style != YAML_PLAIN_SCALAR_STYLE : tag == "!" || tag == YAML_STR_TAG;
    if (is_name || is_string) return Value::String(std::move(text));
    return text.empty() ? left_out_ : ReadPlainScalar(text);
  }

  Result<Value> ReadList(size_t depth) {
    std::vector<Value> items;
    while (true) {
      KEEL_RETURN_IF_ERROR(Next());
      if (event_.type == YAML_SEQUENCE_END_EVENT) return Value::List(std::move(items));
      KEEL_ASSIGN_OR_RETURN(items.emplace_back(), ReadNode(depth + 1));
    }
  }

  Result<Value> ReadMap(size_t depth) {
    std::vector<Member> members;
    std::set<std::string> names;
    std::vector<Value> merged;
    while (true) {
      KEEL_RETURN_IF_ERROR(Next());
      if (event_.type == YAML_MAPPING_END_EVENT) break;
      if (event_.type != YAML_SCALAR_EVENT) return Error("a name must be a scalar");
      KEEL_RETURN_IF_ERROR(CheckTag());
      anchors_.erase(YamlText(event_.data.scalar.anchor));  // an alias of a name is not supported
      KEEL_ASSIGN_OR_RETURN(const Value name, ReadScalar(true));
      const size_t line = event_.start_mark.line + 1;
      const bool merges = name.text == "<<" && event_.data.scalar.plain_implicit != 0;
      if (!merges && !names.insert(name.text).second) {
        return Error("the name " + QuoteName(name.text) + " occurs twice");
      }
      KEEL_RETURN_IF_ERROR(Next());
      KEEL_ASSIGN_OR_RETURN(Value value, ReadNode(depth + 1));
      if (!merges) {
        members.push_back({name.text, std::move(value), line});
        continue;
      }
      std::vector<Value> maps = std::move(value.items);
      if (value.kind != Value::Kind::kList) maps.push_back(std::move(value));
      for (Value& map : maps) {
        if (!CountValues(map.members.size())) return Error("too many values");
        if (map.kind != Value::Kind::kMap) return Error("<< needs a map or a list of maps");
        merged.push_back(std::move(map));
      }
    }
    for (Value& map : merged) {
      for (Member& member : map.members) {
        if (names.insert(member.name).second) members.push_back(std::move(member));
      }
    }
    return Value::Map(std::move(members));
  }

  const JsonLimits limits_;
  const size_t copied_bytes_max_;
  const Value left_out_{.as_string = std::make_shared<const Value>(Value::String(""))};
  yaml_parser_t parser_{};
  yaml_event_t event_{};
  std::map<std::string, Anchor> anchors_;
  size_t values_ = 0;
  size_t copied_bytes_ = 0;
};

}  // namespace

Result<std::vector<Value>> ParseYaml(std::string_view text, const JsonLimits& limits) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  if (text.empty()) return std::vector<Value>();
  size_t directives = 0;
  for (size_t at = text.find("%TAG"); at != std::string_view::npos;
       at = text.find("%TAG", at + 1)) {
    // Some of YAML's line breaks are not ASCII.
    const bool may_begin_line = at == 0 || text[at - 1] < ' ' || text[at - 1] > '~';
    if (may_begin_line && ++directives > kTagDirectivesMax)
      return InvalidArgument("too many %TAG directives");
  }
  return YamlReader(text, limits).ReadDocuments();
}

}  // namespace keel::document
