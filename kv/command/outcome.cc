#include "kv/command/outcome.h"

#include <algorithm>

#include "api/errors/errors.h"
#include "kv/command/codec.h"
#include "kv/command/table_codec.h"

namespace keel::kv {

bool operator==(const TxnResult& a, const TxnResult& b) {
  return a.succeeded == b.succeeded && a.results == b.results;
}

namespace {
constexpr uint8_t kOutcomeFormat = 1;
#define KEEL_KV_ERROR_VALUE(name, ...) KvError::name,
constexpr KvError kErrorGreatest = std::max({KEEL_STORE_ERROR_LIST(KEEL_KV_ERROR_VALUE)});
#undef KEEL_KV_ERROR_VALUE
}  // namespace

template <class Codec>
void Visit(Codec& a, Is<RangeResult> auto& v) {
  a.Limited(v.error, kErrorGreatest);
  a.Many(v.kvs);
  a(v.count);
  a(v.more);
}

template <class Codec>
void Visit(Codec& a, Is<PutResult> auto& v) {
  bool has_previous = v.previous.has_value();
  a(has_previous);
  if (!has_previous) return;
  if constexpr (Codec::kDecoding) v.previous.emplace();
  Visit(a, *v.previous);
}

template <class Codec>
void Visit(Codec& a, Is<DeleteRangeResult> auto& v) {
  a(v.deleted);
  a.Many(v.previous);
}

template <class Codec>
void Visit(Codec& a, Is<AddResult> auto& v) {
  a(v.value);
}

template <class Codec>
void Visit(Codec& a, Is<RefusedKey> auto& v) {
  a(v.key);
  a(v.details);
  a(v.index);
}

template <class Codec>
void Visit(Codec& a, Is<NestedTxnResult> auto& v);

template <class Codec>
void Visit(Codec& a, Is<TxnResult> auto& v) {
  if (!a.Enter()) return;
  a(v.succeeded);
  a.Many(v.results);
  a.Leave();
}

template <class Codec>
void Visit(Codec& a, Is<NestedTxnResult> auto& v) {
  if constexpr (Codec::kDecoding) v.txn.resize(1);
  Visit(a, v.txn.front());
}

template <class Codec>
void Visit(Codec& a, Is<LeaseResult> auto& v) {
  a(v.id);
  a(v.ttl_s);
}

template <class Codec>
void Visit(Codec& a, Is<Outcome> auto& v) {
  a.Limited(v.error, kErrorGreatest);
  a(v.revision);
  a.OneOf(v.answer);
}

Outcome RefuseForKey(KvError error, std::string_view key, std::string_view details) {
  return {
      .error = error,
      .answer = RefusedKey{std::string(key.substr(0, kErrorKeyBytesMax)), std::string(details)}};
}

std::string EncodeOutcome(const Outcome& outcome) {
  std::string out(1, static_cast<char>(kOutcomeFormat));
  Encoder encoder(&out);
  Visit(encoder, outcome);
  return out;
}

std::optional<Outcome> DecodeOutcome(std::string_view bytes) {
  if (bytes.empty() || bytes[0] != static_cast<char>(kOutcomeFormat)) return std::nullopt;
  Outcome outcome;
  Decoder decoder(bytes.substr(1));
  Visit(decoder, outcome);
  if (!decoder.Finished()) return std::nullopt;
  return outcome;
}

}  // namespace keel::kv
