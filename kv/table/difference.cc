#include "kv/table/difference.h"

#include <algorithm>
#include <list>
#include <optional>
#include <set>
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

std::string JoinJsonList(const JsonList& elements) {
  std::string text = "[";
  for (const std::string_view element : elements)
    text.append(text.size() > 1 ? "," : "").append(element);
  return text + ']';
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

  // A program's type has a value for each field, also for those that the stored row lacks. The
  // program cannot see that, and may have assigned just that value. So the row gets these fields.
  // Returns whether it has lacked any.
  bool FillFields(const JsonFields& known, JsonFields* row) {
    bool is_filled = false;
    for (const auto& [name, field] : known.all()) {
      std::optional<std::string> filled = Fill(row->Get(name), field.value);
      is_filled |= filled.has_value();
      if (filled.has_value()) row->Set(name, *std::move(filled));
    }
    return is_filled;
  }

 private:
  std::optional<std::string> Fill(std::string_view stored, std::string_view known) {
    if (stored == known) return std::nullopt;
    if (stored == "null") return std::string(known);
    if (auto object = ParseObject(stored)) {
      const bool is_filled = FillFields(ParseObject(known).value_or(JsonFields()), &*object);
      return is_filled ? std::optional(object->ToJson()) : std::nullopt;
    }
    JsonList elements = ParseList(stored).value_or(JsonList());
    const JsonList others = ParseList(known).value_or(JsonList());
    std::list<std::string> filled;
    for (size_t i = 0; i < elements.size(); ++i) {
      // A program that reads the list as a set has changed its order.
      if (elements.size() != others.size() || CompareFields(elements[i], others[i]).changed > 0)
        return std::nullopt;
      if (auto element = elements[i].starts_with('{') ? Fill(elements[i], others[i]) : std::nullopt)
        elements[i] = filled.emplace_back(*std::move(element));
    }
    return filled.empty() ? std::nullopt : std::optional(JoinJsonList(elements));
  }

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
      if (after.has_value() && stored.has_value())
        return MergeLists({*std::move(stored), *std::move(list), *std::move(after)});
    }
    return std::string(value.after);
  }

  // Elements have no names, so their unknown fields follow them only through three simple changes:
  // elements are added, elements are removed, or one is changed in its place.
  std::optional<std::string> MergeLists(const ValueVersions<JsonList>& list) {
    const size_t size = list.stored.size();
    if (list.after.empty() || !HaveUnknownFields(list.stored, list.before))
      return JoinJsonList(list.after);
    // A program that reads the list as a set has changed its order.
    for (size_t i = 0; i < size; ++i) {
      if (size != list.before.size() || CompareFields(list.stored[i], list.before[i]).changed > 0)
        return std::nullopt;
    }
    return list.after.size() > size   ? AddElements(list)
           : list.after.size() < size ? RemoveElements(list)
                                      : ChangeElement(list);
  }

  static std::optional<std::string> AddElements(const ValueVersions<JsonList>& list) {
    JsonList merged = list.after;
    size_t old = 0;
    for (std::string_view& element : merged) {
      if (old < list.before.size() && element == list.before[old]) element = list.stored[old++];
    }
    return old == list.before.size() ? std::optional(JoinJsonList(merged)) : std::nullopt;
  }

  static std::optional<std::string> RemoveElements(const ValueVersions<JsonList>& list) {
    const std::set<std::string_view> kept(list.after.begin(), list.after.end());
    JsonList merged;
    for (size_t i = 0; i < list.before.size(); ++i) {
      if (!kept.contains(list.before[i])) continue;
      // This also fails if the program has removed one of two elements that look the same to it.
      if (merged.size() == list.after.size() || list.after[merged.size()] != list.before[i])
        return std::nullopt;
      merged.push_back(list.stored[i]);
    }
    return merged.size() == list.after.size() ? std::optional(JoinJsonList(merged)) : std::nullopt;
  }

  std::optional<std::string> ChangeElement(const ValueVersions<JsonList>& list) {
    JsonList merged = list.stored;
    std::optional<std::string> changed;
    for (size_t i = 0; i < merged.size(); ++i) {
      if (list.before[i] == list.after[i]) continue;
      // An element without an unchanged field may be a new one.
      if (changed.has_value() || CompareFields(list.before[i], list.after[i]).same == 0)
        return std::nullopt;
      changed = Merge({list.stored[i], list.before[i], list.after[i]});
      if (!changed.has_value()) return std::nullopt;
      merged[i] = *changed;
    }
    return JoinJsonList(merged);
  }

  struct FieldCounts {
    size_t same = 0;
    size_t changed = 0;
  };
  // Counts the strings, integers and booleans that both objects have, at any level.
  FieldCounts CompareFields(std::string_view one, std::string_view other) {
    std::string left;
    std::string right;
    if (one != "null" && other != "null" && AppendSortable(one, &left) &&
        AppendSortable(other, &right))
      return left == right ? FieldCounts{.same = 1} : FieldCounts{.changed = 1};
    FieldCounts counts;
    const std::optional<JsonFields> fields = ParseObject(one);
    const std::optional<JsonFields> others = ParseObject(other);
    if (!fields.has_value() || !others.has_value()) return counts;
    for (const auto& [name, field] : fields->all()) {
      const FieldCounts inner = CompareFields(field.value, others->Get(name));
      counts = {counts.same + inner.same, counts.changed + inner.changed};
    }
    return counts;
  }

  bool HasUnknownFields(std::string_view stored, std::string_view known) {
    if (stored == known) return false;
    if (const auto object = ParseObject(stored)) {
      const JsonFields fields = ParseObject(known).value_or(JsonFields());
      return std::ranges::any_of(object->all(), [&](const auto& field) {
        return fields.all().contains(field.first)
                   ? HasUnknownFields(field.second.value, fields.Get(field.first))
                   : field.second.value != "null";
      });
    }
    const std::optional<JsonList> elements = ParseList(stored);
    return elements.has_value() &&
           HaveUnknownFields(*elements, ParseList(known).value_or(JsonList()));
  }

  bool HaveUnknownFields(const JsonList& stored, const JsonList& known) {
    for (size_t i = 0; i < stored.size(); ++i) {
      if (HasUnknownFields(stored[i], i < known.size() ? known[i] : "null")) return true;
    }
    return false;
  }

  const ChargeCost& charge_;
};

}  // namespace

MaybeRefusal ApplyDifference(const RowDifference& difference, const ChargeCost& charge,
                             JsonFields* row) {
  RowMerger merger(charge);
  merger.FillFields(difference.before, row);
  const std::optional<std::string> field = merger.MergeFields(difference, row);
  if (!field.has_value() || !charge(0)) return std::nullopt;
  return RowRefusal{KvError::kBadTableRequest,
                    "a list in the " + NameField(*field) +
                        " has fields that your type lacks, and this change could lose them: add "
                        "them to the type, or only add, only remove, or change one element"};
}

}  // namespace keel::kv
