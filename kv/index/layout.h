// Defines every key and value that the store keeps in its engine; docs/design/kv_layout.md
// describes them.
//
// A key begins with the letter of its family:
//   d  data:      escaped key, inverted revision      -> metadata, and the value or a pointer
//   e  data end:  nothing                             -> nothing
//   f  deadlines: deadline, key                       -> nothing
//   h  kept:      queue, revision, sub                -> a kept change (kept_history.h)
//   r  revisions: revision, sub                       -> kind, previous revision, key
//   l  leases:    id                                  -> ttl, remainder
//   a  attached:  lease id, key                       -> nothing
//   n  sessions:  id                                  -> user, time of the last use, ...
//   o  outcomes:  session id, sequence                -> nonce, an encoded Outcome
//   u  auth:      a name                              -> users, roles, settings
//   q  sentinel:  nothing                             -> nothing
//   c  chain:     log index                           -> chain hash there
//   s  state:     a name                              -> the store's own numbers
//   x  stops:     slot                                -> the key of a stop (compactor.h)
//   y  key map:   part                                -> a part of the saved map (key_map.h)
// The newest version of a key comes first among its data, so one seek finds the version at any
// revision. All functions are pure, and any thread may call them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/coding.h"
#include "base/ids.h"
#include "base/status.h"
#include "kv/command/types.h"
#include "kv/engine/value_pointer.h"

namespace keel::kv {

enum class Family : char {
  kData = 'd',
  kDataEnd = 'e',
  kDeadlines = 'f',
  kKept = 'h',
  kRevisions = 'r',
  kLeases = 'l',
  kAttached = 'a',
  kSessions = 'n',
  kOutcomes = 'o',
  kAuth = 'u',
  kSentinel = 'q',
  kChain = 'c',
  kState = 's',
  kStops = 'x',
  kKeyMap = 'y',
};

namespace layout {

// Returns the letter with which all keys of a family begin.
[[nodiscard]] std::string Prefix(Family family);

// Returns the prefix of all versions of `key`, which no other key shares.
[[nodiscard]] std::string DataPrefix(std::string_view key);
[[nodiscard]] std::string DataKey(std::string_view key, Revision revision);
// Like DataKey, but it reuses the memory of *out.
void SetDataKey(std::string_view key, Revision revision, std::string* out);
// These two take a DataPrefix. They return a bound between that key and its neighbour, which is the
// prefix of no key.
[[nodiscard]] std::string BeforeVersions(std::string prefix);
[[nodiscard]] std::string AfterVersions(std::string prefix);
// Returns a bound that sorts after the versions of the keys in the range, and before later ones.
[[nodiscard]] std::string DataEnd(const KeyRange& keys);
[[nodiscard]] std::string RevisionKey(Revision revision, uint32_t sub);
// Returns a key of a family whose names are numbers: leases, sessions and the chain.
[[nodiscard]] std::string NumberKey(Family family, uint64_t number);
[[nodiscard]] std::string OutcomeKey(SessionId session, uint64_t sequence);
[[nodiscard]] std::string AttachedKey(LeaseId lease, std::string_view key);
// Returns the lowest key that an attachment to the lease can have.
[[nodiscard]] std::string AttachedBegin(LeaseId lease);
// Returns the key of an empty record that follows the attachments while the lease exists. A
// search ends there, and not after the tombstones of other leases.
[[nodiscard]] std::string AttachedEnd(LeaseId lease);
[[nodiscard]] std::string DeadlineKey(uint64_t expires_at_ms, std::string_view key);
// Returns the key of the times and users of a run of revisions that ends with `last`.
[[nodiscard]] std::string TimesKey(Revision last);
[[nodiscard]] std::string NameKey(Family family, std::string_view name);

}  // namespace layout

inline constexpr size_t kFamilyPrefixBytes = 1;

void AppendBigEndian64(std::string* out, uint64_t value);
[[nodiscard]] uint64_t DecodeBigEndian64(std::string_view bytes);

// Encodes a key of a sorted list without the bytes that it shares with *previous, and sets that.
void AppendNextKey(std::string_view key, std::string_view* previous, std::string* out);
// The reverse: it replaces the previous key in *key.
[[nodiscard]] bool ReadNextKey(ByteReader* reader, std::string* key);

// The metadata of a key's newest version, without the value.
struct KeyMetadata {
  Revision mod;
  Revision create;
  uint64_t version = 0;
  LeaseId lease;
  uint64_t value_bytes = 0;
  // Where the value was, if it is large. The garbage collector may have moved it since.
  ValuePointer pointer;
  uint64_t expires_at_ms = 0;

  friend bool operator==(const KeyMetadata&, const KeyMetadata&) = default;
};

// The reverse of DataPrefix. The result points into `prefix`, or into *buffer if the key has a zero
// byte.
[[nodiscard]] std::optional<std::string_view> KeyInDataPrefix(std::string_view prefix,
                                                              std::string* buffer);
// Extracts the user's key and the revision from a data key. Returns false if the bytes are no data
// key.
[[nodiscard]] bool ParseDataKey(std::string_view bytes, std::string* key, Revision* revision);
// Extracts only the revision, from a data key that begins with `prefix`.
[[nodiscard]] std::optional<Revision> RevisionInDataKey(std::string_view bytes,
                                                        std::string_view prefix);

struct DeadlineEntry {
  uint64_t expires_at_ms = 0;
  std::string_view key;  // empty in a record that only ends a search
};
// The reverse of DeadlineKey. The result points into `bytes`.
[[nodiscard]] std::optional<DeadlineEntry> ParseDeadlineKey(std::string_view bytes);

// The `sub` of a stop, which is a deletion that the compactor leaves among its tombstones.
inline constexpr uint32_t kStopSub = UINT32_MAX;

struct DataRecord {
  bool deleted = false;  // the key was deleted at this revision; the other fields are zero
  Revision create;
  uint64_t version = 0;
  LeaseId lease;
  uint32_t sub = 0;
  std::string_view value;  // empty if there is a pointer
  ValuePointer pointer;
  uint64_t expires_at_ms = 0;

  [[nodiscard]] bool is_stop() const { return deleted && sub == kStopSub; }
  [[nodiscard]] bool has_pointer() const { return pointer.file != 0; }
  [[nodiscard]] size_t value_bytes() const {
    return has_pointer() ? pointer.size_bytes : value.size();
  }
  // Return the same version with the value itself, as snapshots have it, or with a pointer to it.
  [[nodiscard]] DataRecord With(std::string_view bytes) const {
    return {deleted, create, version, lease, sub, bytes, {}, expires_at_ms};
  }
  [[nodiscard]] DataRecord With(const ValuePointer& place) const {
    return {deleted, create, version, lease, sub, {}, place, expires_at_ms};
  }
  [[nodiscard]] KeyMetadata MetadataAt(Revision mod) const {
    return {mod, create, version, lease, value_bytes(), pointer, expires_at_ms};
  }
};
[[nodiscard]] std::string EncodeData(const DataRecord& record);
void SetData(const DataRecord& record, std::string* out);
// The decoded value points into `bytes`.
[[nodiscard]] bool DecodeData(std::string_view bytes, DataRecord* record);

// Tests an encoded data record.
[[nodiscard]] bool IsStop(std::string_view record);

// Returns whether a record only limits this member's searches, so that snapshots leave it out.
[[nodiscard]] bool IsLocalRecord(std::string_view key, std::string_view record);

struct RevisionRecord {
  EventKind kind = EventKind::kPut;
  Revision previous;  // the live version that this one replaced, if any
  std::string_view key;
};
[[nodiscard]] std::string EncodeRevision(const RevisionRecord& record);
void SetRevision(const RevisionRecord& record, std::string* out);
[[nodiscard]] bool DecodeRevision(std::string_view bytes, RevisionRecord* record);
[[nodiscard]] bool ParseRevisionKey(std::string_view bytes, Revision* revision, uint32_t* sub);

// Returns DATA_LOSS for a record that cannot be decoded although LevelDB found its checksum
// correct.
[[nodiscard]] Status UndecodableRecord(std::string_view engine_key);

}  // namespace keel::kv
