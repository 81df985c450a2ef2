#include "client/cpp/core/shard_layout.h"

#include <sstream>
#include <utility>
#include <variant>

#include "base/checksum.h"
#include "base/numbers.h"

namespace keel::client::shard {

namespace {

constexpr int kRevisionBits = 48;
constexpr std::string_view kAddingMark = "adding ";

std::string NameOf(Slot slot) { return HexNumber(kSlots + slot.value()).substr(1); }

Result<std::string> GroupOf(const KeyRange& range) {
  std::string group = range.begin.substr(0, range.begin.find('/'));
  if (range.IsOne()) return group;
  const bool has_no_end = range.end == std::string(1, '\0');
  if (group == range.begin || has_no_end || range.end > KeyRange::Prefix(group + "/").end) {
    return InvalidArgument("the range from '" + range.begin +
                           "' covers several groups: use a range within a prefix such as 'alice/'");
  }
  return group;
}

Status ShardedTableError() {
  return InvalidArgument("tables and queues cannot be sharded: use them with a Kv");
}

Status CollectRanges(const Txn& txn, std::vector<KeyRange>* ranges) {
  for (const Compare& compare : txn.compares()) {
    if (compare.query != nullptr) return ShardedTableError();
    ranges->push_back(compare.range);
  }
  for (const auto* steps : {&txn.then_steps(), &txn.else_steps()}) {
    for (const Txn::Step& step : *steps) {
      if (const auto* get = std::get_if<GetRequest>(&step)) {
        ranges->push_back(get->range);
      } else if (const auto* removal = std::get_if<DeleteRequest>(&step)) {
        ranges->push_back(removal->range);
      } else if (const auto* put = std::get_if<PutRequest>(&step)) {
        if (!put->lease.IsNone()) {
          return InvalidArgument(
              "the sharded key '" + put->key +
              "' cannot have a lease: give it a TTL, or store it with Kv instead");
        }
        ranges->push_back(KeyRange::One(put->key));
      } else if (const auto* add = std::get_if<AddRequest>(&step)) {
        ranges->push_back(KeyRange::One(add->key));
      } else if (const auto* nested = std::get_if<Txn>(&step)) {
        KEEL_RETURN_IF_ERROR(CollectRanges(*nested, ranges));
      } else {
        return ShardedTableError();
      }
    }
  }
  return {};
}

Result<Txn::Step> StepToStored(const Place& place, Txn::Step step) {
  if (auto* get = std::get_if<GetRequest>(&step)) {
    if (!get->revision.IsNone() && ClusterOf(get->revision) < place.cluster) {
      return OutOfRange("the keys have moved to another cluster since this revision: read again");
    }
    get->range = place.ToStored(get->range);
    for (Revision* revision : {&get->revision, &get->mod_revision_min, &get->mod_revision_max,
                               &get->create_revision_min, &get->create_revision_max}) {
      *revision = place.ToStored(*revision);
    }
  } else if (auto* removal = std::get_if<DeleteRequest>(&step)) {
    removal->range = place.ToStored(removal->range);
  } else if (auto* put = std::get_if<PutRequest>(&step)) {
    put->key.insert(0, DataPrefix(place.slot));
  } else if (auto* add = std::get_if<AddRequest>(&step)) {
    add->key.insert(0, DataPrefix(place.slot));
  } else {
    KEEL_ASSIGN_OR_RETURN(step, place.ToStored(std::get<Txn>(step)));
  }
  return step;
}

void AddCluster(const Place& place, Revision* revision) {
  if (!revision->IsNone()) *revision = *revision + (uint64_t{place.cluster} << kRevisionBits);
}

void KeyToUser(const Place& place, KeyValue* kv) {
  kv->key.erase(0, DataPrefix(place.slot).size());
  AddCluster(place, &kv->create_revision);
  AddCluster(place, &kv->mod_revision);
}

}  // namespace

std::string DataPrefix(Slot slot) { return kDataPrefix + NameOf(slot) + "/"; }
std::string GateKey(Slot slot) { return "gate/" + NameOf(slot); }
std::string ExportKey(Slot slot) { return "export/" + NameOf(slot); }
std::string ImportKey(Slot slot) { return "import/" + NameOf(slot); }

Result<Slot> SlotOf(const KeyRange& range) {
  if (range.begin.empty()) return InvalidArgument("the key is empty");
  KEEL_ASSIGN_OR_RETURN(const std::string group, GroupOf(range));
  return Slot(Checksum(group) % kSlots);
}

Result<Slot> SlotOf(const Txn& txn) {
  std::vector<KeyRange> ranges;
  KEEL_RETURN_IF_ERROR(CollectRanges(txn, &ranges));
  if (ranges.empty()) return InvalidArgument("a sharded transaction needs at least one key");
  KEEL_ASSIGN_OR_RETURN(const std::string first, GroupOf(ranges.front()));
  for (const KeyRange& range : ranges) {
    KEEL_ASSIGN_OR_RETURN(const std::string group, GroupOf(range));
    if (group != first) {
      return InvalidArgument("the transaction uses the groups '" + first + "' and '" + group +
                             "': its keys must be equal up to their first slash");
    }
  }
  return SlotOf(ranges.front());
}

size_t OwnerOf(Slot slot, size_t clusters) {
  const std::string name = NameOf(slot);
  size_t owner = 0;
  for (size_t cluster = 1; cluster < clusters; ++cluster) {
    if (Checksum(name, cluster) > Checksum(name, owner)) owner = cluster;
  }
  return owner;
}

Result<Map> Map::Decode(const std::optional<KeyValue>& stored) {
  Map map;
  std::istringstream lines(stored.has_value() ? stored->value : "");
  for (std::string line; std::getline(lines, line);) {
    const bool follows_incomplete = map.is_adding;
    map.is_adding = line.starts_with(kAddingMark);
    std::istringstream list(line.substr(map.is_adding ? kAddingMark.size() : 0));
    std::vector<std::string>& endpoints = map.clusters.emplace_back();
    for (std::string each; std::getline(list, each, ',');) endpoints.push_back(each);
    if (follows_incomplete || endpoints.empty()) {
      return DataLoss("the map of the shards is damaged at the line '" + line +
                      "': put back an earlier revision of the key 'map'");
    }
  }
  return map;
}

std::string Map::Encode() const {
  std::string text;
  for (size_t cluster = 1; cluster < clusters.size(); ++cluster) {
    if (cluster == complete_clusters()) text += kAddingMark;
    for (const std::string& endpoint : clusters[cluster]) text += endpoint + ",";
    text.back() = '\n';
  }
  return text;
}

std::unique_ptr<Client> Connect(const Client* home, Options options,
                                std::vector<std::string> endpoints) {
  options.endpoints = std::move(endpoints);
  options.prefix = View(home, {}).prefix;
  options.own_thread = true;
  return std::make_unique<Client>(std::move(options));
}

size_t ClusterOf(Revision revision) { return revision.value() >> kRevisionBits; }

KeyRange Place::ToStored(const KeyRange& range) const {
  const std::string prefix = DataPrefix(slot);
  return {.begin = prefix + range.begin, .end = range.IsOne() ? "" : prefix + range.end};
}

Revision Place::ToStored(Revision revision) const {
  if (revision.IsNone()) return revision;
  // Revision 1 is that of an empty store, so it is lower than the revision of every key.
  if (ClusterOf(revision) < cluster) return Revision(1);
  return Revision(revision.value() - (uint64_t{cluster} << kRevisionBits));
}

Result<Txn> Place::ToStored(const Txn& txn) const {
  Txn stored;
  for (Compare compare : txn.compares()) {
    compare.range = ToStored(compare.range);
    if (compare.subject == Compare::Subject::kCreateRevision ||
        compare.subject == Compare::Subject::kModRevision) {
      compare.number = ToStored(Revision(compare.number)).value();
    }
    stored.If(std::move(compare));
  }
  for (const Txn::Step& step : txn.then_steps()) {
    KEEL_ASSIGN_OR_RETURN(Txn::Step translated, StepToStored(*this, step));
    stored.Then(std::move(translated));
  }
  for (const Txn::Step& step : txn.else_steps()) {
    KEEL_ASSIGN_OR_RETURN(Txn::Step translated, StepToStored(*this, step));
    stored.Else(std::move(translated));
  }
  return stored;
}

void Place::ToUser(TxnResult* result) const {
  Header header = result->header;
  AddCluster(*this, &header.revision);
  for (TxnResult::Answer& answer : result->answers) {
    std::visit([&](auto& each) { each.header = result->header; }, answer);
    if (auto* get = std::get_if<GetResult>(&answer)) {
      for (KeyValue& kv : get->kvs) KeyToUser(*this, &kv);
    } else if (auto* removal = std::get_if<DeleteResult>(&answer)) {
      for (KeyValue& kv : removal->previous) KeyToUser(*this, &kv);
    } else if (auto* put = std::get_if<PutResult>(&answer)) {
      if (put->previous.has_value()) KeyToUser(*this, &*put->previous);
    } else if (auto* nested = std::get_if<TxnResult>(&answer)) {
      ToUser(nested);
    }
    std::visit([&](auto& each) { each.header = header; }, answer);
  }
  result->header = header;
}

}  // namespace keel::client::shard
