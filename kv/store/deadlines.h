// The index of the keys that have a deadline, in the order in which they expire.
//
// The index is on disk, so it takes no memory and no time at a start. The state has the number of
// its keys, and a time before which none expires. From that time on the leader proposes an
// ExpireKeysOp, and every member deletes the keys that are due at the time in that entry.
//
// Renewed and expired keys leave tombstones in the engine. A search avoids them: it begins where
// the last one ended, and it ends at a record that is written for this purpose, a minute ahead.
// The class belongs to the apply role.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "kv/engine/engine.h"
#include "kv/index/state.h"

namespace keel::kv {

class Deadlines {
 public:
  struct Parts {
    Engine* engine = nullptr;
    WriteBatch* batch = nullptr;
    StoreState* state = nullptr;
  };
  explicit Deadlines(const Parts& parts) : parts_(parts) {}

  // These two do nothing for 0, which means that the key has no deadline.
  void Add(std::string_view key, uint64_t expires_at_ms);
  void Remove(std::string_view key, uint64_t expires_at_ms);

  // The batch must be written to the engine between these two calls.
  void PrepareSearch(uint64_t now_ms);
  // Returns a limited number of keys that are due, which the caller must delete. Keys with one
  // deadline are returned together, unless they are thousands.
  // `bytes_read` returns how much the deletion of a key has to read.
  using BytesRead = std::function<Result<uint64_t>(std::string_view key)>;
  [[nodiscard]] Result<std::vector<std::string>> TakeDue(uint64_t now_ms,
                                                         const BytesRead& bytes_read);

 private:
  const Parts parts_;
  std::string search_from_;  // the index has no key before this record; empty after a start
};

}  // namespace keel::kv
