#include "tools/restore/store_image.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "kv/lease/lease_table.h"
#include "kv/snapshot/history_reader.h"

namespace keel::restore {

namespace {

// An update ends with the revision that makes it this large.
constexpr size_t kUpdateBytes = size_t{1} << 20;
constexpr size_t kChangeOverheadBytes = 32;

}  // namespace

StoreImage ImageOf(std::shared_ptr<const backup::EtcdDatabase> database) {
  const backup::EtcdDatabase::Facts& facts = database->facts();
  return {.compacted = facts.compacted,
          .auth = facts.auth,
          .leases = facts.leases,
          .for_each_version = [database](const auto& visit) {
            return database->ForEachVersion(visit);
          }};
}

Result<StoreImage> ImageOf(std::shared_ptr<const kv::ReadView> view) {
  StoreImage image{.compacted = view->compacted(), .auth = view->auth().Copy()};
  kv::LeaseTable table;
  KEEL_RETURN_IF_ERROR(table.Load(view->Iterate(false).get()));
  for (const auto& [id, lease] : table.leases()) image.leases.push_back({id, lease.ttl_s});
  image.for_each_version = [view](const backup::EtcdDatabase::Visitor& visit) -> Result<Revision> {
    for (kv::HistoryReader history(view, {}); !history.done();) {
      KEEL_RETURN_IF_ERROR(history.Step(
          [&](kv::KeyValue version, uint32_t /*sub*/) { return visit(std::move(version)); }));
    }
    return view->revision();
  };
  return image;
}

void MergeRepeatedKeys(std::vector<kv::KeyValue>* changes) {
  std::unordered_map<std::string_view, kv::KeyValue*> latest;
  std::set<const kv::KeyValue*> replaces;  // puts that follow a deletion in their revision
  for (kv::KeyValue& change : *changes) {
    kv::KeyValue* const earlier = std::exchange(latest[change.key], &change);
    if (earlier == nullptr || earlier->mod != change.mod) continue;
    if (change.version == 0 && earlier->version == 1 && !replaces.contains(earlier))
      change.mod = Revision();
    if (earlier->version == 0) replaces.insert(&change);
    earlier->mod = Revision();
  }
  std::erase_if(*changes, [](const kv::KeyValue& change) { return change.mod.IsNone(); });
}

Status LoadImage(const StoreImage& image, Revision after, const SendUpdate& send) {
  const kv::SourceUpdate empty{.through = after, .is_loading = true, .compacted = image.compacted};
  // The first update must fit into one part.
  KEEL_RETURN_IF_ERROR(send(empty));
  kv::SourceUpdate update = empty;
  update.leases = image.leases;
  update.auth = image.auth;
  size_t size_bytes = 0;
  const auto flush = [&] {
    kv::SourceUpdate next = empty;
    next.through = update.through;
    size_bytes = 0;
    MergeRepeatedKeys(&update.changes);
    return send(std::exchange(update, std::move(next)));
  };
  KEEL_RETURN_IF_ERROR(flush());
  KEEL_ASSIGN_OR_RETURN(const Revision revision, image.for_each_version([&](kv::KeyValue version) {
    if (version.mod <= after) return Status();
    if (size_bytes >= kUpdateBytes && version.mod != update.through) KEEL_RETURN_IF_ERROR(flush());
    size_bytes += kChangeOverheadBytes + version.key.size() + version.value.size();
    update.through = version.mod;
    update.changes.push_back(std::move(version));
    return Status();
  }));
  update.through = std::max(update.through, revision);
  KEEL_RETURN_IF_ERROR(flush());
  update.leases = image.leases;
  update.has_all_leases = true;
  update.is_loading = false;
  return flush();
}

}  // namespace keel::restore
