#include "kv/table/difference.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace keel::kv {

namespace {

using JsonList = std::vector<std::string_view>;

// Requires a valid JSON array.
JsonList SplitJsonList(std::string_view text) {
  JsonList elements;
  size_t begin = 1;
  int depth = 0;
  bool is_in_string = false;
  for (size_t at = 1; at < text.size(); ++at) {
    const char c = text[at];
    if (is_in_string && c == '\\') ++at;
    if (c == '"') is_in_string = !is_in_string;
    if (is_in_string) continue;
    if (depth == 0 && (c == ',' || c == ']')) {
      if (const auto element = ParseJsonValue(text.substr(begin, at - begin)))
        elements.push_back(*element);
      begin = at + 1;
    }
    depth += (c == '[' || c == '{' ? 1 : 0) - (c == ']' || c == '}' ? 1 : 0);
  }
  return elements;
}

// One value as it is stored, as the program has read it, and as the program has left it.
template <class Value>
struct ValueVersions {
  Value stored;
  Value before;
  Value after;
};

// Each level of a value is parsed again, so each parse is charged.
class RowMerger {
 public:
  explicit RowMerger(const ChargeCost& charge) : charge_(charge) {}

  // Returns the name of a field in which a list is ambiguous.
  std::optional<std::string> MergeFields(const RowDifference& difference, JsonFields* row) {
    const auto& before = difference.before.all();
    for (const auto& [name, field] : before) {
      if (!difference.after.all().contains(name)) row->Remove(name);
    }
    for (const auto& [name, field] : difference.after.all()) {
      const auto old = before.find(name);
      if (old != before.end() && old->second.value == field.value) continue;
      std::optional<std::string> value =
          Merge({row->Get(name), difference.before.Get(name), field.value});
      if (!value.has_value()) return name;
      row->Set(name, *std::move(value));
    }
    return std::nullopt;
  }

 private:
  // These two return nothing if the value has another type.
  std::optional<JsonFields> ParseObject(std::string_view text) {
    if (!text.starts_with('{') || !charge_(kParseCostBytes * text.size())) return std::nullopt;
    Result<JsonFields> fields = JsonFields::Parse(text, SIZE_MAX);
    if (!fields.ok()) return std::nullopt;
    charge_(kParseCostBytes * kKeyCostBytes * fields->all().size());
    return *std::move(fields);
  }
  std::optional<JsonList> ParseList(std::string_view text) {
    if (!text.starts_with('[') || !charge_(2 * kParseCostBytes * text.size())) return std::nullopt;
    JsonList elements = SplitJsonList(text);
    if (!charge_(kKeyCostBytes * elements.size())) return std::nullopt;
    return elements;
  }

  // These two return nothing if a list is ambiguous.
  std::optional<std::string> Merge(const ValueVersions<std::string_view>& value) {
    // Then the program knows the whole value.
    if (value.before == value.stored) return std::string(value.after);
    // A program may leave out an object in which it knows no field.
    if (const auto before = ParseObject(value.before == "null" ? "{}" : value.before)) {
      const auto after = ParseObject(value.after);
      auto stored = ParseObject(value.stored);
      if (after.has_value() && stored.has_value()) {
        if (MergeFields({*before, *after}, &*stored).has_value()) return std::nullopt;
        return stored->ToJson();
      }
    } else if (auto list = ParseList(value.before)) {
      auto after = ParseList(value.after);
      auto stored = ParseList(value.stored);
      if (after.has_value() && stored.has_value() && stored->size() == list->size())
        return MergeLists({*std::move(stored), *std::move(list), *std::move(after)});
    }
    return std::string(value.after);
  }

  // An unchanged element keeps its stored form wherever it has moved. If only one element differs,
  // and in its old place, the program has changed that one.
  std::optional<std::string> MergeLists(const ValueVersions<JsonList>& list) {
    const size_t size = list.before.size();
    std::vector<bool> is_kept(list.after.size());
    std::multimap<std::string_view, size_t> gone;
    for (size_t i = 0; i < size; ++i) {
      if (size == list.after.size() && list.before[i] == list.after[i]) {
        is_kept[i] = true;
      } else {
        gone.emplace(list.before[i], i);
      }
    }
    const bool has_one_change = size == list.after.size() && gone.size() == 1;
    bool has_new = false;
    std::string text = "[";
    for (size_t i = 0; i < list.after.size(); ++i) {
      if (i > 0) text += ',';
      const auto moved = gone.lower_bound(list.after[i]);
      if (is_kept[i]) {
        text += list.stored[i];
      } else if (has_one_change) {
        const auto changed = Merge({list.stored[i], list.before[i], list.after[i]});
        if (!changed.has_value()) return std::nullopt;
        text += *changed;
      } else if (moved != gone.end() && moved->first == list.after[i]) {
        text += list.stored[moved->second];
        gone.erase(moved);
      } else {
        has_new = true;
        text += list.after[i];
      }
    }
    const auto loses_fields = [&](const auto& old) {
      return HasUnknownFields(list.stored[old.second], old.first);
    };
    if (has_new && std::ranges::any_of(gone, loses_fields)) return std::nullopt;
    return text + ']';
  }

  bool HasUnknownFields(std::string_view stored, std::string_view known) {
    if (stored == known) return false;
    if (const auto object = ParseObject(stored)) {
      const std::optional<JsonFields> fields = ParseObject(known);
      return fields.has_value() && std::ranges::any_of(object->all(), [&](const auto& field) {
               return fields->all().contains(field.first)
                          ? HasUnknownFields(field.second.value, fields->Get(field.first))
                          : field.second.value != "null";
             });
    }
    const JsonList elements = ParseList(stored).value_or(JsonList());
    const JsonList others = ParseList(known).value_or(JsonList());
    for (size_t i = 0; i < std::min(elements.size(), others.size()); ++i) {
      if (HasUnknownFields(elements[i], others[i])) return true;
    }
    return false;
  }

  const ChargeCost& charge_;
};

}  // namespace

MaybeRefusal ApplyDifference(const RowDifference& difference, const ChargeCost& charge,
                             JsonFields* row) {
  const std::optional<std::string> field = RowMerger(charge).MergeFields(difference, row);
  if (!field.has_value() || !charge(0)) return std::nullopt;
  return RowRefusal{KvError::kBadTableRequest,
                    "a list in the " + NameField(*field) +
                        " has fields that your type lacks, and this change could lose them: add "
                        "them to the type, or change one element at a time"};
}

}  // namespace keel::kv
