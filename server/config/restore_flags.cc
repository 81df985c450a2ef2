// The flags with which a new cluster gets its data from a backup.
#include <gflags/gflags.h>

#include "base/timestamp.h"
#include "server/backup/restore/restore.h"
#include "server/backup/s3/address.h"
#include "server/config/flags.h"

DEFINE_string(restore_from, "",
              "Archive: Archive or snapshot file, at a path or at s3://BUCKET/PREFIX, from which a "
              "new cluster gets its data; it acts only if all initial members are empty.");
DEFINE_string(
    restore_to_time, "",
    "Archive: Moment for --restore-from, such as 2026-11-21T12:00:00Z; by default the newest one.");
DEFINE_uint64(restore_to_revision, 0, "Archive: Revision for --restore-from, instead of a moment.");
DEFINE_uint64(restore_skip_ids, keel::restore::kSkippedIdsDefault,
              "Archive: Numbers that each table skips after --restore-from, because lost writes "
              "may have taken them; plain counters are not raised.");
DEFINE_bool(drop_encryption, false,
            "Archive: Let --restore-from store the data in plain text, although the cluster had "
            "encryption at rest.");

namespace keel::server {

Status SetRestore(Config* config) {
  KEEL_RETURN_IF_ERROR(backup::CheckAddress(FLAGS_restore_from).WithContext("--restore-from"));
  config->restore_from = FLAGS_restore_from;
  const int targets = !FLAGS_restore_to_time.empty() + (FLAGS_restore_to_revision != 0);
  if (targets > (FLAGS_restore_from.empty() ? 0 : 1)) {
    return InvalidArgument(
        "set at most one of --restore-to-time and --restore-to-revision, and only with "
        "--restore-from");
  }
  if (FLAGS_restore_to_revision != 0) {
    config->restore_target = {.kind = restore::Target::Kind::kRevision,
                              .revision = Revision(FLAGS_restore_to_revision)};
  } else if (!FLAGS_restore_to_time.empty()) {
    const Result<uint64_t> time_ms = ParseTimestamp(FLAGS_restore_to_time);
    if (!time_ms.ok()) return time_ms.status().WithContext("--restore-to-time");
    config->restore_target = {.kind = restore::Target::Kind::kTime, .time_ms = *time_ms};
  }
  if (FLAGS_drop_encryption && FLAGS_restore_from.empty()) {
    return InvalidArgument(
        "--drop-encryption needs --restore-from; in a running cluster, use `keelctl settings reset "
        "encryption-at-rest`");
  }
  config->restore_choices = {.skipped_ids = FLAGS_restore_skip_ids,
                             .drops_encryption = FLAGS_drop_encryption};
  return {};
}

}  // namespace keel::server
