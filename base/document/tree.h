// Reads the keys under a prefix as one document, in which each "/" of a key starts a level.
// docs/guides/config.md has the rules. Pure functions; any thread may call them.
#pragma once

#include <map>
#include <string>

#include "base/document/value.h"

namespace keel::document {

// Values by the part of their key that follows the prefix.
using Keys = std::map<std::string, std::string>;

// Returns a map. If a key has a value and also keys below it, their names keep the "/": the keys
// a and a/b become {"a": 1, "a/b": 2}. So the names on the way to a value, joined by "/", are
// always its key. A value is read as JSON only if it would be written back with the same bytes, and
// into one key. All other values are strings.
[[nodiscard]] Value BuildTree(const Keys& keys);

}  // namespace keel::document
