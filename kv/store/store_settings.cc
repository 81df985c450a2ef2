// The part of Store that keeps the cluster's settings and the records of its archive.
#include <utility>

#include "kv/command/txn.h"
#include "kv/store/store.h"

namespace keel::kv {

Outcome Store::ChangeSettings(const SettingsOp& op) {
  auto changed = std::make_shared<Settings>(*settings_);
  if (!changed->Apply(op)) return {.error = KvError::kBadCommand};
  changed->Save(&pending_.batch());
  settings_ = std::move(changed);
  return {};
}

void Store::RecordArchive(const ArchiveRecord& record) {
  if (!archive_->IsNext(record)) return;
  auto changed = std::make_shared<ArchiveRecords>(*archive_);
  changed->Set(record, &pending_.batch());
  archive_ = std::move(changed);
}

// Without logins every client is root, so the note tells the operator from the applications.
bool Store::IsRefusedAsReadOnly(const Command& command) const {
  if (settings_->NumberOr(Setting::kReadOnly, 0) == 0) return false;
  return WritesKeys(command.operation) && !(command.origin.note.starts_with("recovery") &&
                                            auth_->CheckRoot(command.origin) == KvError::kNone);
}

}  // namespace keel::kv
