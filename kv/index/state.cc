#include "kv/index/state.h"

#include "base/coding.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {
constexpr uint8_t kStateFormat = 1;
constexpr uint64_t kAuthEnabled = 1;
constexpr uint64_t kCompactedAtZero = 2;

// The flag is needed only for a compaction at revision 0; a greater compacted revision implies one.
uint64_t FlagsOf(const StoreState& state) {
  const bool at_zero = state.has_compacted && state.compacted.IsNone();
  return (state.auth_enabled ? kAuthEnabled : 0) | (at_zero ? kCompactedAtZero : 0);
}

}  // namespace

std::string EncodeState(const StoreState& state) {
  std::string out(1, static_cast<char>(kStateFormat));
  for (const uint64_t number :
       {state.applied.value(), state.applied_term.value(), state.revision.value(),
        state.compacted.value(), state.live_keys, state.live_bytes, state.auth_revision.value(),
        FlagsOf(state), state.expiring_keys, state.next_expiry_ms, state.changed_bytes,
        state.restored.value()}) {
    AppendVarint64(&out, number);
  }
  state.clock.AppendTo(&out);
  AppendFixed64(&out, state.chain_hash);
  return out;
}

bool DecodeState(std::string_view bytes, StoreState* state) {
  ByteReader reader(bytes);
  uint8_t format = 0;
  if (!reader.ReadByte(&format) || format != kStateFormat) return false;
  uint64_t numbers[12] = {};
  for (uint64_t& number : numbers) reader.ReadVarint64(&number);
  state->clock.ReadFrom(&reader);
  reader.ReadFixed64(&state->chain_hash);
  const uint64_t flags = numbers[7];
  if (!reader.AtEnd() || flags > (kAuthEnabled | kCompactedAtZero)) return false;
  if (numbers[3] != 0 && (flags & kCompactedAtZero) != 0) return false;
  state->applied = Index(numbers[0]);
  state->applied_term = Term(numbers[1]);
  state->revision = Revision(numbers[2]);
  state->compacted = Revision(numbers[3]);
  state->live_keys = numbers[4];
  state->live_bytes = numbers[5];
  state->auth_revision = Revision(numbers[6]);
  state->expiring_keys = numbers[8];
  state->next_expiry_ms = numbers[9];
  state->changed_bytes = numbers[10];
  state->restored = Revision(numbers[11]);
  state->auth_enabled = (flags & kAuthEnabled) != 0;
  state->has_compacted = !state->compacted.IsNone() || (flags & kCompactedAtZero) != 0;
  return true;
}

Result<StoreState> ReadStoreState(Engine* engine) {
  const std::string key = layout::NameKey(Family::kState, kStateName);
  std::string bytes;
  StoreState state;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(key, &bytes));
  if (found && !DecodeState(bytes, &state)) return UndecodableRecord(key);
  return state;
}

}  // namespace keel::kv
