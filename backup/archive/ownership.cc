#include "backup/archive/ownership.h"

#include <set>

namespace keel::backup {

Status CheckNoRival(const ObjectStore& archive, const Catalogue& catalogue, uint64_t owner) {
  const std::set<uint64_t>& rivals = catalogue.owners.empty() ? catalogue.claims : catalogue.owners;
  if (rivals.size() == rivals.count(owner)) return {};
  return DataLoss(archive.address() +
                  " belongs to another cluster with the same id, which was restored from the same "
                  "backup with the same flags: use `keelctl settings set archive` with another "
                  "address, or restore with "
                  "another --initial-cluster-token");
}

Result<Catalogue> ListOwnArchive(ObjectStore* archive, uint64_t owner, const Stamp& stamp) {
  KEEL_ASSIGN_OR_RETURN(Catalogue catalogue, ListCatalogue(archive));
  KEEL_RETURN_IF_ERROR(CheckNoRival(*archive, catalogue, owner));
  if (!catalogue.owners.empty()) return catalogue;
  // An earlier leader's claim may be visible and not yet durable, so this one stores its own.
  KEEL_RETURN_IF_ERROR(archive->Put(ClaimName(owner, stamp), ""));
  KEEL_ASSIGN_OR_RETURN(catalogue, ListCatalogue(archive));
  KEEL_RETURN_IF_ERROR(CheckNoRival(*archive, catalogue, owner));
  if (catalogue.claims.empty()) {
    return Unavailable(archive->address() +
                       ": a listing lacks an object that was just written: the store must be "
                       "consistent after writes");
  }
  catalogue.owner_name = OwnerName(owner, stamp);
  KEEL_RETURN_IF_ERROR(archive->Put(catalogue.owner_name, ""));
  return catalogue;
}

}  // namespace keel::backup
