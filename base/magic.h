// The magic numbers of Keel's formats, and the refusal of data from before the first published
// version.
//
// Each format has a magic number and a version, which starts at 1. Development builds used other
// formats, whose magic numbers mostly began with "KEEL". A reader recognises those before it looks
// for damage, because it would otherwise repair or replace data that is intact. One flipped bit
// cannot turn a magic number here into an old one. Any thread may use all of this.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace keel::magic {

// ---- a data directory ----
inline constexpr std::string_view kDirectory = "keel.dir";  // the file VERSION
inline constexpr std::string_view kMember = "keel.mem";
inline constexpr std::string_view kVote = "keel.vot";
inline constexpr std::string_view kLog = "keel.wal";
inline constexpr std::string_view kKeyRing = "keel.key";
inline constexpr std::string_view kEncryptedFile = "keel.enc";
// LevelDB records it as the name of the comparator. It ends with the version.
inline constexpr char kStore[] = "keel.kv1";

// ---- snapshots and the archive ----
inline constexpr std::string_view kSnapshotChunks = "keel.chk";
inline constexpr std::string_view kSnapshotFile = "keel.snp";
inline constexpr std::string_view kSnapshotTrailer = "keel.end";
inline constexpr std::string_view kArchiveSegment = "keel.seg";
inline constexpr std::string_view kArchiveTrailer = "keel.fin";
inline constexpr std::string_view kArchiveManifest = "keel.man";

// ---- between members: it seeds the checksum of every frame ----
inline constexpr std::string_view kPeerFrames = "keel.nt5";
inline constexpr std::string_view kPrereleasePeerFrames[] = {"keel.net", "keel.nt2", "keel.nt3",
                                                             "keel.nt4"};

// Returns whether the bytes begin with a magic number of a development build.
[[nodiscard]] inline bool IsPrerelease(std::string_view bytes) { return bytes.starts_with("KEEL"); }

// Returns the error for such data. `subject` begins the sentence; usually it is a path.
[[nodiscard]] inline Status RefusePrerelease(std::string_view subject) {
  return FailedPrecondition(
      std::string(subject) +
      " has a format from before Keel's first published version, which this build does not read; "
      "nothing was changed. To keep the data, run a cluster on it with the build that wrote it, "
      "save it with `etcdctl snapshot save`, and restore that file with this build's `keelctl "
      "snapshot restore`");
}

}  // namespace keel::magic
