// The records of the archive in the replicated state. The store keeps them in order, and does not
// look into them; server/backup/archive/catalogue.h says what they mean.
//
// ArchiveRecords is a plain value. Views share it, so each change makes a new one.
#pragma once

#include <array>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/engine/engine.h"

namespace keel::kv {

class ArchiveRecords {
 public:
  [[nodiscard]] static Result<ArchiveRecords> Load(Engine* engine);

  // Returns whether the record is the successor of the stored one.
  [[nodiscard]] bool IsNext(const ArchiveRecord& record) const {
    return record.serial == of(record.slot).serial + 1;
  }
  void Set(const ArchiveRecord& record, WriteBatch* batch);
  static void Erase(ArchiveSlot slot, WriteBatch* batch);

  [[nodiscard]] const ArchiveRecord& of(ArchiveSlot slot) const {
    return records_[static_cast<size_t>(slot)];
  }
  [[nodiscard]] const ArchiveRecord& catalogue() const { return of(ArchiveSlot::kCatalogue); }
  [[nodiscard]] const ArchiveRecord& rehearsals() const { return of(ArchiveSlot::kRehearsals); }

 private:
  std::array<ArchiveRecord, 2> records_ = {ArchiveRecord{.slot = ArchiveSlot::kCatalogue},
                                           ArchiveRecord{.slot = ArchiveSlot::kRehearsals}};
};

}  // namespace keel::kv
