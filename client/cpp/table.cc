#include "keel/table.h"

namespace keel::client {

namespace {

// Without this, the entries for "ann/x" would be among those for "ann".
std::string EscapeSlashes(std::string_view text) {
  std::string escaped;
  for (const char byte : text) {
    if (byte == '/' || byte == '%') {
      escaped += byte == '/' ? "%2F" : "%25";
    } else {
      escaped += byte;
    }
  }
  return escaped;
}

}  // namespace

std::string internal::TrimTableName(std::string name) {
  if (name.ends_with('/')) name.pop_back();
  return name;
}

std::string internal::IndexKey(std::string_view table, std::string_view index, const KeyPart& value,
                               Uniqueness uniqueness) {
  std::string key =
      std::string(table) + "." + EscapeSlashes(index) + "/" + EscapeSlashes(value.text());
  if (uniqueness != kUnique) key += '/';
  return key;
}

}  // namespace keel::client
