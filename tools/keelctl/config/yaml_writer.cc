#include <strings.h>

#include <algorithm>
#include <cctype>

#include "base/text.h"
#include "tools/keelctl/config/formats.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// A longer name needs "? " before it.
constexpr size_t kSimpleNameBytesMax = 1000;

// Line breaks of YAML 1.1 count as unprintable.
bool IsPrintableInYaml(uint32_t c) {
  if (c < 0xA0) return c >= 0x20 && c < 0x7F;
  return c != 0x2028 && c != 0x2029 && c != 0xFEFF && c != 0xFFFE && c != 0xFFFF;
}

// Returns true only for text that is a string without quotes in YAML 1.1 and 1.2.
bool MayBePlain(const std::string& text) {
  for (const char* word : {"", "y", "n", "yes", "no", "on", "off", "true", "false", "null"}) {
    if (strcasecmp(text.c_str(), word) == 0) return false;
  }
  const auto is_safe = [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view("_./@:=+- ").find(static_cast<char>(c)) != std::string::npos;
  };
  const bool starts_well = std::isalpha(static_cast<unsigned char>(text[0])) != 0 || text[0] == '/';
  return starts_well && std::all_of(text.begin(), text.end(), is_safe) && !text.ends_with(' ') &&
         !text.ends_with(':') && text.find(": ") == std::string::npos;
}

struct YamlString {
  std::string line;  // the string as it is written on one line
  bool may_be_block = false;
};

YamlString ToYamlString(const std::string& text) {
  if (MayBePlain(text)) return {.line = text};
  if (!IsUtf8(text)) return {.line = "!!binary " + EncodePaddedBase64(text)};
  std::string escaped;
  bool is_printable = true;
  for (std::string_view rest = text; !rest.empty();) {
    const CodePoint point = DecodeUtf8(rest);
    if (point.value == '\n' || point.value == '\t') {
      escaped += point.value == '\n' ? "\\n" : "\\t";
    } else if (!IsPrintableInYaml(point.value)) {
      escaped += "\\u" + Hex(point.value, 4);
      is_printable = false;
    } else {
      if (point.value == '"' || point.value == '\\') escaped += '\\';
      escaped += rest.substr(0, point.bytes);
    }
    rest.remove_prefix(point.bytes);
  }
  const auto has = [&](const char* part) { return text.find(part) != std::string::npos; };
  if (is_printable && has("\"") && text.find_first_of("'\n\t") == std::string::npos) {
    return {.line = "'" + text + "'"};
  }
  return {.line = "\"" + escaped + "\"",
          .may_be_block = is_printable && has("\n") && text.find_first_of(" \t\n") != 0 &&
                          !has(" \n") && !text.ends_with(' ') && !text.ends_with("\n\n")};
}

// `out` ends where the value begins. Its further lines start with `indent`.
void AppendYaml(const document::Value& value, const std::string& indent, std::string* out) {
  if (value.kind == document::Value::Kind::kString) {
    const YamlString text = ToYamlString(value.text);
    if (!text.may_be_block || indent.empty()) return void(*out += text.line + "\n");
    const bool ends_line = value.text.ends_with('\n');
    *out += ends_line ? "|\n" : "|-\n";
    for (size_t begin = 0; begin < value.text.size();) {
      const size_t end = std::min(value.text.find('\n', begin), value.text.size());
      *out += (begin == end ? "" : indent) + value.text.substr(begin, end - begin) + "\n";
      begin = end + 1;
    }
    return;
  }
  if (value.items.empty() && value.members.empty()) *out += document::ToJson(value) + "\n";
  for (const document::Value& item : value.items) {
    *out += (&item == value.items.data() ? "" : indent) + "- ";
    AppendYaml(item, indent + "  ", out);
  }
  for (const document::Member& member : value.members) {
    const std::string name = ToYamlString(member.name).line;
    *out += &member == value.members.data() ? "" : indent;
    *out += name.size() <= kSimpleNameBytesMax ? name + ":" : "? " + name + "\n" + indent + ":";
    const bool is_nested = !member.value.items.empty() || !member.value.members.empty();
    *out += is_nested ? "\n" + indent + "  " : " ";
    AppendYaml(member.value, indent + "  ", out);
  }
}

}  // namespace

std::string ToYaml(const document::Value& value) {
  std::string out;
  AppendYaml(value, "", &out);
  return out;
}

}  // namespace keel::ctl
