// Limits the size of an archive and of its catalogue.
//
// It only takes back promises. The objects are deleted later, once a manifest no longer names them
// (check.h). So a store may refuse deletes, or do them in any order. These are pure functions.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/backup/archive/catalogue.h"

namespace keel::backup {

// The bounds of a catalogue, which then has about 250 KB. Beyond the first, bases between others
// go, and no moment is lost. Beyond the second, the oldest moments go before their time.
inline constexpr size_t kBasesMax = 1'024;
inline constexpr size_t kRunsMax = 2'048;
// A catalogue remembers so many timelines, and those that hold its objects.
inline constexpr size_t kTimelinesKept = 256;

struct Retention {
  uint64_t retention_ms = 0;  // 0: keep everything
  size_t daily_bases = 0;     // before the start, the last base of so many days is kept
};

// Also drops the runs that follow no base, except for the current timeline's last one. So it must
// not be called while a base is being written. It relies on nothing that is lost or damaged.
void Prune(const Retention& retention, Catalogue* catalogue, const Rehearsals& rehearsals = {});

}  // namespace keel::backup
