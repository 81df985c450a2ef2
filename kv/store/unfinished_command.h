// Undoes the first steps of a huge command after a crash (PendingWrites::WriteStep).
//
// Such steps write only the records of keys: versions, the revision index, attachments to leases,
// and deadlines. All their revisions are newer than the stored state.
#pragma once

#include "base/ids.h"
#include "base/status.h"
#include "kv/engine/engine.h"

namespace keel::kv {

// Does nothing unless the engine has the record kUnfinishedName. `revision` is that of the stored
// state. After another crash, the next call continues the work.
Status UndoUnfinishedCommand(Engine* engine, Revision revision);

}  // namespace keel::kv
