#include "kv/read/hash_keys.h"

namespace keel::kv {

KeysHasher::KeysHasher(const ReadView& view, Revision at)
    : view_(view),
      at_(at.IsNone() ? view.revision() : at),
      iterator_(view, all_keys_, at_, false),
      result_{.error = view.CheckRevision(at_)},
      done_(result_.error != KvError::kNone) {}

Result<size_t> KeysHasher::Step() {
  if (!iterator_.Next()) {
    KEEL_RETURN_IF_ERROR(iterator_.status());
    result_ = {.hash = checksum_.Digest(), .at = at_, .compacted = view_.compacted()};
    done_ = true;
    return size_t{0};
  }
  checksum_.Append(iterator_.record_key());
  // Pointers differ between members, so the hash covers the record as a snapshot has it.
  KEEL_ASSIGN_OR_RETURN(const std::string_view value, iterator_.value());
  SetData(iterator_.record().With(value), &record_);
  checksum_.Append(record_);
  return iterator_.key().size() + value.size();
}

Result<KeysHash> HashKeys(const ReadView& view, Revision at) {
  KeysHasher hasher(view, at);
  while (!hasher.done()) KEEL_RETURN_IF_ERROR(hasher.Step().status());
  return hasher.result();
}

}  // namespace keel::kv
