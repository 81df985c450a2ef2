#include "tools/keelctl/standby/comparison.h"

#include <algorithm>
#include <iterator>

#include "base/checksum.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

Result<KeysDigest> DigestKeys(Calls& calls, Terminal* terminal, const DigestOptions& options) {
  constexpr uint64_t kKeysPerMark = 1000;
  KeysDigest digest;
  Progress progress(terminal, {.what = "hashed",
                               .write = [](double keys) { return HumanCount(keys) + " keys"; }});
  const auto add = [&](mvccpb::KeyValue kv) {
    if (!options.has_deadlines) kv.clear_expires_at_ms();
    digest.hash = Checksum(kv.SerializeAsString(), digest.hash);
    if (++digest.keys % kKeysPerMark == 0) digest.marks.emplace_back(kv.key(), digest.hash);
    progress.Update(digest.keys);
    return true;
  };
  KEEL_ASSIGN_OR_RETURN(const WalkResult walked,
                        WalkPrefix(
                            calls, {.revision = options.revision},
                            [&](uint64_t total) { progress.SetTotal(total); }, add));
  digest.revision = walked.revision;
  return digest;
}

Status CompareDigests(const KeysDigest& source, const KeysDigest& target) {
  if (source.keys == target.keys && source.hash == target.hash) return {};
  const auto differs = std::ranges::mismatch(source.marks, target.marks).in1;
  const std::string place = differs == source.marks.begin() ? "among the first thousand keys"
                                                            : "within a thousand keys after " +
                                                                  Quote(std::prev(differs)->first);
  return DataLoss("the copy differs from the source at revision " +
                  std::to_string(source.revision) + ", " + place + "; the source has " +
                  std::to_string(source.keys) + " keys and the copy " +
                  std::to_string(target.keys) +
                  ". Check that the source's members agree (`endpoint hashkv --cluster`), and copy "
                  "into a new cluster");
}

}  // namespace keel::ctl
