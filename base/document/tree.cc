#include "base/document/tree.h"

#include <string_view>
#include <utility>
#include <vector>

namespace keel::document {

namespace {

// Below this depth, the rest of a key is one name.
constexpr size_t kTreeDepthMax = 32;

Value ReadLeaf(const std::string& text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  constexpr std::string_view kJsonStarts = "{[-0123456789tfn";
  if (first == std::string::npos || kJsonStarts.find(text[first]) == std::string_view::npos) {
    return Value::String(text);
  }
  Result<Value> parsed = ParseJson(text);
  if (!parsed.ok() || !parsed->members.empty() || ToJson(*parsed) != text) {
    return Value::String(text);
  }
  return *std::move(parsed);
}

// Builds the map of the keys from *next on that begin with `directory`, and moves *next past them.
Value BuildLevel(const Keys& keys, Keys::const_iterator* next, std::string_view directory,
                 size_t depth) {
  std::vector<Member> members;
  while (*next != keys.end() && (*next)->first.starts_with(directory)) {
    const auto& [key, text] = **next;
    size_t slash = depth < kTreeDepthMax ? key.find('/', directory.size()) : std::string::npos;
    while (slash != std::string::npos && keys.contains(key.substr(0, slash))) {
      slash = key.find('/', slash + 1);
    }
    Member member{.name = key.substr(0, slash).substr(directory.size())};
    if (slash == std::string::npos) {
      member.value = ReadLeaf(text);
      ++*next;
    } else {
      member.value = BuildLevel(keys, next, {key.data(), slash + 1}, depth + 1);
    }
    members.push_back(std::move(member));
  }
  return Value::Map(std::move(members)).value();
}

}  // namespace

Value BuildTree(const Keys& keys) {
  auto next = keys.begin();
  return BuildLevel(keys, &next, "", 1);
}

}  // namespace keel::document
