// The flags and help texts of `snapshot`, `export` and `import`, for the table of commands.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr std::array<Flag, 2> kExportFlags = {{
    {"output", 0, FlagKind::kText, "", "the file to write (default: standard output)"},
    {"restart", 0, FlagKind::kSwitch, "false",
     "start over instead of continuing an interrupted run"},
}};
inline constexpr std::array<Flag, 2> kImportFlags = {{
    {"only-new", 0, FlagKind::kSwitch, "false", "do not change keys that exist already"},
    {"restart", 0, FlagKind::kSwitch, "false",
     "start over instead of continuing an interrupted run"},
}};
inline constexpr std::string_view kExportDetails =
    "Exports the newest version of each key, all at one revision. After an interruption, run the\n"
    "same command again: it continues FILE.part. The file gets its final name when it is "
    "complete.\n";
inline constexpr std::string_view kImportDetails =
    "Keys are imported without their leases. FILE.imported records the progress: after an\n"
    "interruption, the same command continues there if the file and the cluster are the same.\n";
inline constexpr Flag kToTimeFlag = {"to-time", 0, FlagKind::kText, "",
                                     "like --to, but only a time or an age"};
inline constexpr Flag kToRevisionFlag = {"to-revision", 0, FlagKind::kInteger, "0",
                                         "like --to, but only a revision"};
inline constexpr Flag kKeyFileFlag = {"key-file", 0, FlagKind::kText, "",
                                      "the file with the encryption key"};
inline constexpr Flag kMemberKeyFileFlag = {"encryption-key-file", 0, FlagKind::kText, "",
                                            "the key of an encrypted data directory, as for keeld"};
inline constexpr Flag kMemberKeyCommandFlag = {"encryption-key-command", 0, FlagKind::kText, "",
                                               "a command that prints that key"};
inline constexpr std::array<Flag, 3> kSurvivorFlags = {{
    {"report", 0, FlagKind::kSwitch, "false",
     "do not choose, but print a report, which can be compared with those of other hosts"},
    kMemberKeyFileFlag,
    kMemberKeyCommandFlag,
}};
inline constexpr std::string_view kSurvivorDetails =
    "Use it when a majority is lost for good. Without arguments it asks the members that still "
    "run.\n"
    "An argument is the data directory of a stopped member, or a file with the output of "
    "--report.\n"
    "It changes nothing, and prints the next steps.\n";
inline constexpr std::string_view kSnapshotSaveDetails =
    "The file has Keel's format, which etcd cannot read; for etcd's, run etcdctl snapshot save.\n"
    "The file is compressed. It gets its name only when it is complete, synced and verified.\n"
    "It may be s3://BUCKET/NAME, a FIFO, or - for standard output. Of several endpoints, the\n"
    "first one that is up to date is used.\n"
    "Without a majority, stop the member and use --data-dir: that also saves the writes which are\n"
    "only in its log.\n";
inline constexpr std::array<Flag, 6> kSnapshotSaveFlags = {{
    {"rate", 0, FlagKind::kText, "64MB",
     "the highest transfer rate per second, before compression (0: no limit)"},
    kKeyFileFlag,
    {"data-dir", 0, FlagKind::kText, "", "read this data directory of a stopped member instead"},
    kMemberKeyFileFlag,
    kMemberKeyCommandFlag,
    {"accept-damage", 0, FlagKind::kSwitch, "false",
     "save what is left of a damaged data directory; acknowledged writes may be missing"},
}};
inline constexpr std::array<Flag, 1> kSnapshotFileFlags = {kKeyFileFlag};
inline constexpr std::array<Flag, 10> kRestoreFlags = {{
    {"name", 0, FlagKind::kText, "default", "the member's name"},
    {"data-dir", 0, FlagKind::kText, "", "the directory to create (default: NAME.keel)"},
    {"initial-cluster", 0, FlagKind::kText, "",
     "all members as NAME=PEER-URL, separated by commas (default: only this member)"},
    {"initial-cluster-token", 0, FlagKind::kText, "keel-cluster",
     "use a different token for each restore: it becomes part of the new cluster's identity"},
    {"initial-advertise-peer-urls", 0, FlagKind::kText, "http://localhost:2380",
     "the peer URL if this is the only member"},
    {"bump-revision", 0, FlagKind::kInteger, "1000000000",
     "how much to add to the snapshot's revision, so that revisions never repeat"},
    {"mark-compacted", 0, FlagKind::kSwitch, "true",
     "mark the old history as compacted, so that clients do not read it"},
    kKeyFileFlag,
    {"skip-hash-check", 0, FlagKind::kSwitch, "false",
     "accept a database file of etcd that has no checksum"},
    {"with-uncommitted", 0, FlagKind::kSwitch, "false",
     "also apply the entries of etcd's log that its member did not know to be committed"},
}};
inline constexpr int64_t kBumpRevisionMax = 1'000'000'000'000'000'000;
inline constexpr std::string_view kBadBumpRevision =
    "--bump-revision must not be negative or above 10^18";
inline constexpr std::string_view kRestoreDetails =
    "Run it for each member with the same file and flags, except --name and --data-dir, and then\n"
    "start all of them. The members' ids are computed from the file and the flags, so to restore\n"
    "the same file a second time, choose another --initial-cluster-token.\n"
    "A snapshot of etcd, or the data directory of a stopped etcd, keeps its revisions and "
    "history.\n";

}  // namespace keel::ctl
