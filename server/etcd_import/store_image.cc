#include "server/etcd_import/store_image.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace keel::restore {

namespace {

// An update ends with the revision that makes it this large.
constexpr size_t kUpdateBytes = size_t{1} << 20;
constexpr size_t kChangeOverheadBytes = 32;

}  // namespace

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

Status LoadImage(const backup::EtcdDatabase& image, Revision after, const SendUpdate& send) {
  const kv::SourceUpdate empty{
      .through = after, .is_loading = true, .compacted = image.facts().compacted};
  // The first update must fit into one part.
  KEEL_RETURN_IF_ERROR(send(empty));
  kv::SourceUpdate update = empty;
  update.leases = image.facts().leases;
  update.auth = image.facts().auth;
  size_t size_bytes = 0;
  const auto flush = [&] {
    kv::SourceUpdate next = empty;
    next.through = update.through;
    size_bytes = 0;
    MergeRepeatedKeys(&update.changes);
    return send(std::exchange(update, std::move(next)));
  };
  KEEL_RETURN_IF_ERROR(flush());
  KEEL_ASSIGN_OR_RETURN(const Revision revision, image.ForEachVersion([&](kv::KeyValue version) {
    if (version.mod <= after) return Status();
    if (size_bytes >= kUpdateBytes && version.mod != update.through) KEEL_RETURN_IF_ERROR(flush());
    size_bytes += kChangeOverheadBytes + version.key.size() + version.value.size();
    update.through = version.mod;
    update.changes.push_back(std::move(version));
    return Status();
  }));
  update.through = std::max(update.through, revision);
  KEEL_RETURN_IF_ERROR(flush());
  update.leases = image.facts().leases;
  update.has_all_leases = true;
  update.is_loading = false;
  return flush();
}

}  // namespace keel::restore
