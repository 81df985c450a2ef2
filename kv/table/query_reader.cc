#include "kv/table/query_reader.h"

#include <algorithm>
#include <charconv>
#include <span>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/mutant.h"
#include "base/table_prefixes.h"

namespace keel::kv {

namespace {

// A row counts this much in a page besides its bytes, which is about what a preview pays for it.
constexpr size_t kPageRowBytes = 600;

bool FitsQuery(const TableIndex& index, const JsonFields& equal, const std::string& order_by) {
  const std::span<const std::string> fields = index.shape.fields;
  const size_t count = equal.all().size();
  const auto is_given = [&](const std::string& field) { return equal.all().contains(field); };
  return count + (order_by.empty() ? 0 : 1) <= fields.size() &&
         std::ranges::all_of(fields.first(count), is_given) &&
         (order_by.empty() || fields[count] == order_by);
}

std::string NameWantedIndex(const JsonFields& equal, const std::string& order_by) {
  std::string fields;
  for (const auto& [name, field] : equal.all()) fields += "," + name;
  if (!order_by.empty()) fields += "," + order_by;
  return "\"" + ToPrintable(fields.substr(1), 256) + "\"";
}

RowRefusal RefuseQueryValue(std::string_view field) {
  return {KvError::kBadTableRequest,
          "the " + NameField(field) + " needs a string, a 64-bit integer or a boolean"};
}

void NarrowRange(const KeyRange& other, KeyRange* keys) {
  keys->begin = std::max(keys->begin, other.begin);
  keys->end = std::min(keys->end, other.end);
}

// Returns an empty key unless the cursor is hexadecimal.
std::string KeyOfCursor(std::string_view cursor) {
  std::string key;
  for (size_t at = 0; at + 1 < cursor.size(); at += 2) {
    uint8_t byte = 0;
    std::from_chars(&cursor[at], &cursor[at] + 2, byte, 16);
    key += static_cast<char>(byte);
  }
  return Hex(key) == cursor ? key : "";
}

}  // namespace

MaybeRefusal QueryReader::FindEntries(const JsonFields& equal, KeyRange* keys) {
  const auto rank = [](const TableIndex& one) {
    return std::pair(one.state, one.shape.fields.size());
  };
  for (const TableIndex& index : table_.indexes) {
    if (FitsQuery(index, equal, query_.order_by) &&
        (index_ == nullptr || rank(index) < rank(*index_))) {
      index_ = &index;
    }
  }
  if (index_ == nullptr) {
    return RowRefusal{KvError::kNoIndex, "add one on " + NameWantedIndex(equal, query_.order_by) +
                                             "; a dropped one needs keelctl table create --revive"};
  }
  if (index_->state != IndexState::kReady) {
    return RowRefusal{KvError::kNoIndex,
                      "its index is still being built, or has failed: see keelctl table list"};
  }
  std::string prefix = EntriesPrefix(index_->id);
  for (size_t i = 0; i < equal.all().size(); ++i) {
    const std::string& field = index_->shape.fields[i];
    if ((index_->is_sparse && equal.Get(field) == "null") ||
        !AppendSortable(equal.Get(field), &prefix))
      return RefuseQueryValue(field);
  }
  *keys = PrefixRange(prefix);
  // An order by the first field leaves out the rows without it.
  if (equal.all().empty() && AppendSortable("null", &keys->begin))
    keys->begin = PrefixRange(keys->begin).end;
  for (const QueryBound& bound : query_.bounds) {
    std::string key = prefix;
    const std::string_view value = ParseJsonValue(bound.value).value_or("null");
    if (value == "null" || !AppendSortable(value, &key)) return RefuseQueryValue(query_.order_by);
    KeyRange within = PrefixRange(key.substr(0, prefix.size() + 1));  // the values of its type
    (bound.is_upper ? within.end : within.begin) =
        bound.is_upper == bound.is_included ? PrefixRange(key).end : key;
    NarrowRange(within, keys);
  }
  return std::nullopt;
}

MaybeRefusal QueryReader::FindKeys(KeyRange* keys) {
  auto equal = JsonFields::Parse(query_.equal.empty() ? "{}" : std::string_view(query_.equal));
  if (!equal.ok()) {
    return RowRefusal{KvError::kBadTableRequest,
                      std::string(equal.status().WithContext("equal").message())};
  }
  OwnInserts none;
  OwnInserts& inserts = own_.inserts != nullptr ? *own_.inserts : none;
  if (MaybeRefusal refusal = inserts.SetReferences(query_.references, "", &*equal)) return refusal;
  if (query_.order_by.empty() && !query_.bounds.empty())
    return RowRefusal{KvError::kBadTableRequest, "a bound needs the field to order by"};
  if (equal->all().empty() && query_.order_by.empty()) {
    // The permissions were checked for the range as it is, so its bounds must stay.
    *keys = query_.range();
    if (keys->IsSingle()) keys->begin = inserts.Resolve(keys->begin);
  } else if (MaybeRefusal refusal = FindEntries(*equal, keys)) {
    return refusal;
  }
  if (query_.cursor.empty()) return std::nullopt;
  const std::string last = KeyOfCursor(query_.cursor);
  // A reverse query must not take the cursor 00, because a range that ends there has no end.
  if (keys->IsSingle() || !keys->Contains(last) || (query_.reverse && query_.cursor == "00"))
    return RowRefusal{KvError::kBadTableRequest, "the cursor belongs to another query or index"};
  (query_.reverse ? keys->end : keys->begin) = query_.reverse ? last : last + '\0';
  return std::nullopt;
}

Result<size_t> QueryReader::Begin() {
  if (const KvError refused = source_.CheckRevision(at_); refused != KvError::kNone) {
    refusal_ = Outcome{.error = refused};
    return End();
  }
  if (!query_.table.empty()) {
    KEEL_ASSIGN_OR_RETURN(std::optional<Table> table, ReadTable(source_, query_.table, at_));
    if (table.has_value()) table_ = *std::move(table);
  }
  KeyRange keys;
  if (const auto refusal =
          table_.name == query_.table ? FindKeys(&keys) : RowRefusal{KvError::kNoSuchTable}) {
    refusal_ = RefuseForKey(refusal->error, query_.table, refusal->details);
    return End();
  }
  if (keys.IsSingle()) {
    KEEL_ASSIGN_OR_RETURN(auto row,
                          source_.Get(keys.begin, at_, NeedsValue(keys.begin), query_.effort));
    count_ = row.has_value() ? 1 : 0;
    const size_t cost_bytes = row.has_value() && !query_.count_only ? AddRow(*std::move(row)) : 0;
    return cost_bytes + End();
  }
  if (!keys.Contains(keys.begin)) return End();
  CountedKeys counted{.rest = {keys}};
  if (query_.count_only && (!own_.changes || own_.entries != nullptr)) {
    KEEL_ASSIGN_OR_RETURN(counted, Count(keys));
  }
  count_ = counted.count;
  ranges_ = std::move(counted.rest);
  return counted.cost_bytes;
}

// Takes the entries out of the source's count that TakeCurrent would skip.
Result<CountedKeys> QueryReader::Count(const KeyRange& keys) const {
  KEEL_ASSIGN_OR_RETURN(CountedKeys counted, source_.Count(keys, at_));
  if (own_.entries == nullptr) return counted;
  for (auto entry = own_.entries->lower_bound(keys.begin);
       entry != own_.entries->end() && keys.Contains(*entry); ++entry) {
    if (counted.IsInRest(*entry)) continue;
    counted.cost_bytes += kKeyCostBytes + entry->size();
    bool is_skipped = IsOwn(*entry);
    if (index_ != nullptr) {
      const std::string key = RowKey(table_.name, index_->RowIdIn(*entry));
      KEEL_ASSIGN_OR_RETURN(const auto row, source_.Get(key, at_, false));
      is_skipped = !IsOwn(*entry) || !row.has_value();
    }
    KEEL_ASSIGN_OR_RETURN(const auto shown, source_.Get(*entry, at_, false));
    if (shown.has_value() && is_skipped) --counted.count;
  }
  return counted;
}

Result<size_t> QueryReader::Step() {
  if (std::exchange(awaits_disk_, false)) return TakeCurrent();
  if (!std::exchange(has_begun_, true)) {
    KEEL_ASSIGN_OR_RETURN(const size_t cost_bytes, Begin());
    if (done_ || query_.count_only) return cost_bytes;
  }
  if (cursor_ == nullptr && !ranges_.empty()) {
    walked_ = std::move(ranges_.back());
    cursor_ = source_.Walk(walked_, at_,
                           query_.reverse ? Direction::kBackward : Direction::kForward, true);
    cursor_->AllowPauses();
    ranges_.pop_back();
  }
  if (cursor_ == nullptr) return End();
  if (cursor_->Next()) return cursor_->is_paused() ? size_t{0} : TakeCurrent();
  KEEL_RETURN_IF_ERROR(std::exchange(cursor_, nullptr)->status());
  return ranges_.empty() ? End() : 0;
}

bool QueryReader::NeedsValue(std::string_view key) const {
  return !query_.count_only && (!query_.is_check || !fields_.empty() || IsOwn(key));
}

bool QueryReader::IsPageFull() const {
  if (query_.limit != kLimitBySize) return count_ >= query_.limit && query_.limit != 0;
  if (query_.count_only) return false;
  // A check reads no values, so it finds the end of the page by the digest.
  if (query_.is_check) return count_ > 0 && FinalDigest(Hex(last_key_)) == query_.digest;
  return page_bytes_ >= kQueryPageBytes;
}

Result<size_t> QueryReader::TakeCurrent() {
  const std::string key = index_ == nullptr ? std::string(cursor_->key())
                                            : RowKey(table_.name, index_->RowIdIn(cursor_->key()));
  // The stored entries of an own row may be outdated, and its provisional ones are no real keys.
  const bool is_own = IsOwn(key);
  if (is_own && (index_ == nullptr ? key.starts_with(kTablesPrefix) : !IsOwn(cursor_->key())))
    return key.size();
  const bool is_full = IsPageFull();
  std::optional<KeyValue> row = KeyValue();
  if (index_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(row, cursor_->ToKeyValue(!is_full && NeedsValue(key)));
  } else if (is_own || (!is_full && !query_.count_only)) {
    const ReadEffort effort = count_ < started_count_ ? ReadEffort::kWait : effort_;
    auto found = source_.Get(key, at_, !is_full && NeedsValue(key), effort);
    if (!found.ok() && effort != ReadEffort::kWait) return StartReads();
    KEEL_ASSIGN_OR_RETURN(row, std::move(found));
  }
  if (!row.has_value()) return key.size();  // a step has deleted it, or etcd has held the index
  if (is_full && !query_.count_only) result_.cursor = Hex(last_key_);
  if (is_full) return End();
  if (++count_ == query_.limit || query_.limit == kLimitBySize) last_key_ = cursor_->key();
  if (query_.count_only) return is_own ? key.size() : 0;
  return AddRow(*std::move(row));
}

size_t QueryReader::StartReads() {
  KeyRange rest = walked_;
  (query_.reverse ? rest.end : rest.begin) =
      std::string(cursor_->key()) + (query_.reverse ? "" : std::string(1, '\0'));
  const auto ahead =
      source_.Walk(rest, at_, query_.reverse ? Direction::kBackward : Direction::kForward, true);
  ahead->AllowPauses();
  const uint64_t count_max =
      std::min(count_ + kRowsAheadMax, query_.limit == 0 ? UINT64_MAX : query_.limit);
  for (started_count_ = count_ + 1; started_count_ < count_max && rest.Contains(rest.begin) &&
                                    ahead->Next() && !ahead->is_paused();
       ++started_count_) {
    (void)source_.Get(RowKey(table_.name, index_->RowIdIn(ahead->key())), at_, true, effort_);
  }
  awaits_disk_ = true;
  return 0;
}

size_t QueryReader::AddRow(KeyValue row) {
  const bool is_own = IsOwn(row.key);
  const size_t cost_bytes =
      row.key.size() + row.value.size() * (is_own || !fields_.empty() ? kParseCostBytes : 1);
  page_bytes_ += kPageRowBytes + cost_bytes;
  if (!fields_.empty()) {
    const Result<JsonFields> all = JsonFields::Parse(row.value);
    if (!all.ok()) {
      refusal_ = RefuseForKey(KvError::kBadRow, row.key, all.status().message());
      return cost_bytes + End();
    }
    JsonFields named;
    for (const auto& [name, field] : all->all()) {
      if (fields_.contains(name)) named.Set(name, std::string(field.value));
    }
    named.ToJson().swap(row.value);  // an assignment could keep the large buffer
  }
  for (Reference& reference : is_own ? own_.inserts->HideNumbers(&row) : std::vector<Reference>()) {
    AddToDigest(reference.field + std::to_string(reference.insert));
    result_.pending_fields.push_back({result_.rows.size(), std::move(reference)});
  }
  AddToDigest(row.key);
  if (is_own || !fields_.empty()) {
    AddToDigest("value" + row.value);
  } else if (!KEEL_MUTANT(kDigestIgnoresChanges)) {
    AddToDigest(std::to_string(row.mod.value()));
  }
  if (query_.is_check) return cost_bytes;
  result_bytes_ += row.key.size() + row.value.size();
  result_.rows.push_back(std::move(row));
  return cost_bytes;
}

// The last digest goes in as bytes. As a seed, it could cancel a difference in short input.
uint64_t QueryReader::DigestWith(std::string_view bytes) const {
  std::string input;
  AppendFixed64(&input, result_.digest);
  return Checksum(input.append(bytes));
}

// The next page is checked from the cursor on, so this page must still end there.
uint64_t QueryReader::FinalDigest(const std::string& cursor) const {
  return DigestWith(std::to_string(count_) + " " + cursor);
}

size_t QueryReader::End() {
  done_ = true;
  if (query_.limit != 0) count_ = std::min(count_, query_.limit);
  if (query_.count_only) result_.count = count_;
  if (query_.is_check) result_.pending_fields.clear();
  result_.digest = FinalDigest(result_.cursor);
  return 0;
}

}  // namespace keel::kv
