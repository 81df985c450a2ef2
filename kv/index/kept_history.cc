#include "kv/index/kept_history.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/coding.h"
#include "kv/index/state.h"

namespace keel::kv {

namespace {

// Each step of the compactor reads all rules. The text of KvError::kBadKeptPrefix has these limits.
constexpr size_t kKeepRulesMax = 256;
constexpr size_t kKeptPrefixBytesMax = 512;

void AppendNumbers(std::string* out, std::initializer_list<uint64_t> numbers) {
  for (const uint64_t number : numbers) AppendVarint64(out, number);
}

// The reader remembers a failure.
uint64_t TakeNumber(ByteReader* reader) {
  uint64_t number = 0;
  reader->ReadVarint64(&number);
  return number;
}

HistoryStart TakeStart(ByteReader* reader) {
  return {.revision = Revision(TakeNumber(reader)), .time_ms = TakeNumber(reader)};
}

// Calls `take` until the record of the state family has ended. A missing record is empty.
template <class Take>
Status ReadStateRecord(Engine* engine, const EngineSnapshot* snapshot, std::string_view name,
                       const Take& take) {
  const std::string key = layout::NameKey(Family::kState, name);
  std::string bytes;
  KEEL_RETURN_IF_ERROR(engine->Get(key, &bytes, snapshot).status());
  ByteReader reader(bytes);
  while (reader.ok() && !reader.AtEnd()) take(&reader);
  return reader.ok() ? Status() : UndecodableRecord(key);
}

void SaveKeepRules(const KeepRules& all, WriteBatch* batch) {
  std::string record;
  AppendNumbers(&record, {all.last_queue});
  for (const KeepRule& rule : all.rules) {
    AppendLengthPrefixed(&record, rule.prefix);
    AppendNumbers(&record, {rule.queue, rule.for_ms, rule.versions, rule.since.revision.value(),
                            rule.since.time_ms});
  }
  batch->Put(layout::NameKey(Family::kState, kKeepRulesName), record);
}

std::string KeptOriginKey(KeptPlace place) {
  std::string key = layout::NumberKey(Family::kKept, place.queue);
  AppendBigEndian64(&key, place.revision.value());
  return key;
}

std::string KeptChangeKey(KeptPlace place, uint32_t sub) {
  std::string key = KeptOriginKey(place);
  AppendBigEndian64(&key, sub);
  return key;
}

}  // namespace

Result<KeepRules> KeepRules::Load(Engine* engine, const EngineSnapshot* snapshot) {
  KeepRules all;
  KEEL_RETURN_IF_ERROR(ReadStateRecord(engine, snapshot, kKeepRulesName, [&](ByteReader* reader) {
    if (all.last_queue == 0) {
      all.last_queue = TakeNumber(reader);
      return;
    }
    std::string_view prefix;
    reader->ReadLengthPrefixed(&prefix);
    all.rules.push_back({.prefix = std::string(prefix),
                         .queue = TakeNumber(reader),
                         .for_ms = TakeNumber(reader),
                         .versions = TakeNumber(reader),
                         .since = TakeStart(reader)});
  }));
  return all;
}

const KeepRule* KeepRules::Find(std::string_view key) const {
  const auto after = std::ranges::upper_bound(rules, key, std::less<>(), &KeepRule::prefix);
  if (after == rules.begin() || !key.starts_with(std::prev(after)->prefix)) return nullptr;
  return &*std::prev(after);
}

const KeepRule* KeepRules::FindCovering(const KeyRange& keys) const {
  const KeepRule* const rule = Find(keys.begin);
  if (rule == nullptr || keys.IsSingle()) return rule;
  const KeyRange all = PrefixRange(rule->prefix);
  return all.IsOpen() || (!keys.IsOpen() && keys.end <= all.end) ? rule : nullptr;
}

Result<KvError> ChangeKeepRules(const KeepHistoryOp& op, Revision compacted, Engine* engine,
                                WriteBatch* batch) {
  KEEL_ASSIGN_OR_RETURN(KeepRules all, KeepRules::Load(engine, nullptr));
  auto rule = std::ranges::lower_bound(all.rules, op.prefix, {}, &KeepRule::prefix);
  const bool exists = rule != all.rules.end() && rule->prefix == op.prefix;
  const bool ends = op.for_ms == 0 && op.versions == 0;
  if (!exists) {
    if (ends) return KvError::kPrefixNotKept;
    if (op.prefix.empty() || op.prefix.size() > kKeptPrefixBytesMax ||
        all.rules.size() >= kKeepRulesMax) {
      return KvError::kBadKeptPrefix;
    }
    // The versions of a key must be deleted from the oldest on, so a key has only one queue.
    const bool has_inner = rule != all.rules.end() && rule->prefix.starts_with(op.prefix);
    if (has_inner || all.Find(op.prefix) != nullptr) return KvError::kKeptPrefixOverlaps;
    const Revision since = std::max(compacted, Revision(1));
    KEEL_ASSIGN_OR_RETURN(const auto origin, RevisionTimes::Find(engine->Iterate({}).get(), since));
    rule = all.rules.insert(rule, {.prefix = op.prefix,
                                   .queue = ++all.last_queue,
                                   .since = {since, origin.has_value() ? origin->time_ms : 0}});
  }
  rule->for_ms = op.for_ms;
  rule->versions = op.versions;
  if (ends) all.rules.erase(rule);
  SaveKeepRules(all, batch);
  return KvError::kNone;
}

Status RaiseKeepRules(Revision since, Engine* engine, WriteBatch* batch) {
  KEEL_ASSIGN_OR_RETURN(KeepRules all, KeepRules::Load(engine, nullptr));
  for (KeepRule& rule : all.rules) {
    if (rule.since.revision < since) rule.since = {.revision = since};
  }
  if (!all.rules.empty()) SaveKeepRules(all, batch);
  return {};
}

Result<KeptQueues> LoadKeptQueues(Engine* engine, const EngineSnapshot* snapshot) {
  KeptQueues queues;
  KEEL_RETURN_IF_ERROR(ReadStateRecord(engine, snapshot, kKeptQueuesName, [&](ByteReader* reader) {
    const uint64_t id = TakeNumber(reader);
    queues[id] = {.removed = TakeStart(reader),
                  .newest = Revision(TakeNumber(reader)),
                  .revisions = TakeNumber(reader),
                  .size_bytes = TakeNumber(reader)};
  }));
  return queues;
}

void SaveKeptQueues(const KeptQueues& queues, WriteBatch* batch) {
  std::string record;
  for (const auto& [id, queue] : queues) {
    AppendNumbers(&record, {id, queue.removed.revision.value(), queue.removed.time_ms,
                            queue.newest.value(), queue.revisions, queue.size_bytes});
  }
  batch->Put(layout::NameKey(Family::kState, kKeptQueuesName), record);
}

HistoryStart StartOf(const KeepRule& rule, const KeptQueues& queues) {
  const auto queue = queues.find(rule.queue);
  const bool has_moved =
      queue != queues.end() && queue->second.removed.revision > rule.since.revision;
  return has_moved ? queue->second.removed : rule.since;
}

Result<Revision> ReadCompactorCursor(Engine* engine, const EngineSnapshot* snapshot) {
  Revision cursor;
  KEEL_RETURN_IF_ERROR(ReadStateRecord(engine, snapshot, kCompactedToName, [&](ByteReader* reader) {
    cursor = Revision(TakeNumber(reader));
  }));
  return cursor;
}

void PutKeptOrigin(KeptPlace place, const RevisionOrigin& origin, WriteBatch* batch) {
  std::string record;
  AppendNumbers(&record, {origin.time_ms, origin.elapsed_ms});
  AppendLengthPrefixed(&record, origin.user);
  AppendLengthPrefixed(&record, origin.note);
  batch->Put(KeptOriginKey(place), record);
}

void PutKeptChange(KeptPlace place, uint32_t sub, const RevisionRecord& change, WriteBatch* batch) {
  batch->Put(KeptChangeKey(place, sub), EncodeRevision(change));
}

KeptIterator::KeptIterator(EngineIterator* iterator, KeptPlace from, uint32_t sub)
    : iterator_(iterator), prefix_(layout::NumberKey(Family::kKept, from.queue)) {
  iterator_->Seek(sub == 0 ? KeptOriginKey(from) : KeptChangeKey(from, sub));
}

bool KeptIterator::Next() {
  if (std::exchange(has_begun_, true)) iterator_->Next();
  if (!iterator_->Valid() || !iterator_->key().starts_with(prefix_)) return false;
  if (!Decode()) status_ = UndecodableRecord(iterator_->key());
  return status_.ok();
}

bool KeptIterator::Decode() {
  const std::string_view rest = iterator_->key().substr(prefix_.size());
  is_origin_ = rest.size() == sizeof(uint64_t);
  if (!is_origin_ && rest.size() != 2 * sizeof(uint64_t)) return false;
  revision_ = Revision(DecodeBigEndian64(rest));
  if (!is_origin_) {
    sub_ = static_cast<uint32_t>(DecodeBigEndian64(rest.substr(sizeof(uint64_t))));
    return DecodeRevision(iterator_->value(), &change_);
  }
  ByteReader reader(iterator_->value());
  std::string_view user;
  std::string_view note;
  const uint64_t time_ms = TakeNumber(&reader);
  const uint64_t elapsed_ms = TakeNumber(&reader);
  reader.ReadLengthPrefixed(&user);
  reader.ReadLengthPrefixed(&note);
  origin_ = {.time_ms = time_ms,
             .user = std::string(user),
             .note = std::string(note),
             .elapsed_ms = elapsed_ms};
  return reader.ok() && reader.AtEnd();
}

}  // namespace keel::kv
