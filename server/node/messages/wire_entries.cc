#include "server/node/messages/wire_entries.h"

#include <bit>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "base/coding.h"
#include "server/node/messages/wire.h"

namespace keel::node {

namespace {

// The tag of a field is its number and its type. All numbers here are below 16, so it is one byte.
enum class WireType : uint8_t { kVarint = 0, kFixed64 = 1, kBytes = 2 };
constexpr char TagOf(int field, WireType type) {
  return static_cast<char>(field << 3 | static_cast<int>(type));
}

// Below this size, copying a payload costs less than sending it as a piece of its own.
constexpr size_t kSharedPayloadBytesMin = 8192;

// An encoded message: `pieces`, followed by `tail`.
struct EncodedPieces {
  std::vector<Payload> pieces;
  std::string tail;

  void FinishPiece() {
    if (!tail.empty()) pieces.push_back(Payload::Of(std::exchange(tail, {})));
  }
};

// Writes the fields of a message. Like Protobuf, it leaves out numbers that are zero. Without an
// output it only counts bytes, because the length of a nested message comes before its fields.
class FieldWriter {
 public:
  explicit FieldWriter(EncodedPieces* out = nullptr) : out_(out) {}

  void Varint(int field, uint64_t value) {
    if (value != 0) Put(TagOf(field, WireType::kVarint), value);
  }
  void Fixed64(int field, uint64_t value) {
    if (value == 0) return;
    char bytes[1 + sizeof(value)] = {TagOf(field, WireType::kFixed64)};
    EncodeFixed64(bytes + 1, value);
    Put({bytes, sizeof(bytes)});
  }
  void Bytes(int field, const Payload& bytes) {
    if (bytes.empty()) return;
    Put(TagOf(field, WireType::kBytes), bytes.size());
    Encoded(bytes);
  }
  // Writes bytes as they are.
  void Encoded(const Payload& bytes) {
    if (bytes.size() < kSharedPayloadBytesMin) return Put(bytes.view());
    size_bytes_ += bytes.size();
    is_one_piece_ = false;
    if (out_ == nullptr) return;
    out_->FinishPiece();
    out_->pieces.push_back(bytes);
  }
  // Writes a nested message, whose fields `write` passes to the FieldWriter that it gets.
  void Nested(int field, const auto& write) {
    FieldWriter counter;
    write(counter);
    Put(TagOf(field, WireType::kBytes), counter.size_bytes_);
    if (out_ == nullptr) return Count(counter);
    Reserve(counter);
    write(*this);
  }
  // Writes the fields that `write` passes to the FieldWriter that it gets.
  void Fields(const auto& write) {
    FieldWriter counter;
    write(counter);
    Reserve(counter);
    write(*this);
  }

 private:
  void Count(const FieldWriter& counter) {
    size_bytes_ += counter.size_bytes_;
    is_one_piece_ &= counter.is_one_piece_;
  }
  void Reserve(const FieldWriter& counter) {
    if (counter.is_one_piece_) out_->tail.reserve(out_->tail.size() + counter.size_bytes_);
  }
  void Put(char tag, uint64_t number) {
    if (out_ == nullptr) {
      size_bytes_ += 1 + (static_cast<size_t>(std::bit_width(number | 1)) + 6) / 7;
      return;
    }
    char bytes[1 + kVarint64BytesMax] = {tag};
    Put({bytes, EncodeVarint64(bytes + 1, number)});
  }
  void Put(std::string_view bytes) {
    size_bytes_ += bytes.size();
    if (out_ != nullptr) out_->tail.append(bytes);
  }

  EncodedPieces* const out_;
  size_t size_bytes_ = 0;
  bool is_one_piece_ = true;
};

// Reads the fields of a message in the order of their numbers. A missing number is zero.
class FieldReader {
 public:
  explicit FieldReader(std::string_view bytes) : reader_(bytes) {}

  uint64_t Varint(int field) {
    uint64_t value = 0;
    if (SkipTag(TagOf(field, WireType::kVarint))) reader_.ReadVarint64(&value);
    return value;
  }
  uint64_t Fixed64(int field) {
    uint64_t value = 0;
    if (SkipTag(TagOf(field, WireType::kFixed64))) reader_.ReadFixed64(&value);
    return value;
  }
  // Reads a string or a nested message.
  std::optional<std::string_view> Bytes(int field) {
    std::string_view bytes;
    if (!SkipTag(TagOf(field, WireType::kBytes)) || !reader_.ReadLengthPrefixed(&bytes)) {
      return std::nullopt;
    }
    return bytes;
  }
  // Returns false if a field was damaged or has not been read.
  [[nodiscard]] bool AtEnd() const { return reader_.AtEnd(); }

 private:
  bool SkipTag(char tag) {
    uint8_t byte = 0;
    return reader_.rest().starts_with(tag) && reader_.ReadByte(&byte);
  }

  ByteReader reader_;
};

void EncodeEntries(Term leader_term, const std::vector<raft::Entry>& entries,
                   EncodedEntries* last) {
  const Index first = entries.front().index;
  if (last->leader_term == leader_term && last->first == first && last->count == entries.size())
    return;
  EncodedPieces out;
  FieldWriter(&out).Fields([&entries](FieldWriter& append) {
    for (const raft::Entry& entry : entries) {
      append.Nested(3, [&entry](FieldWriter& fields) {
        fields.Varint(1, entry.term.value());
        fields.Varint(2, entry.index.value());
        fields.Varint(3, static_cast<uint64_t>(entry.kind));
        fields.Bytes(4, entry.payload);
      });
    }
  });
  out.FinishPiece();
  *last = {leader_term, first, entries.size(), std::move(out.pieces)};
}

void WritePosition(int field, const raft::Position& position, FieldWriter& out) {
  out.Nested(field, [&position](FieldWriter& fields) {
    fields.Varint(1, position.index.value());
    fields.Varint(2, position.term.value());
  });
}

bool ReadPosition(std::string_view bytes, raft::Position* position) {
  FieldReader fields(bytes);
  *position = {.index = Index(fields.Varint(1)), .term = Term(fields.Varint(2))};
  return fields.AtEnd();
}

void WriteAppendFields(const raft::AppendRequest& append, const EncodedEntries& entries,
                       FieldWriter& out) {
  WritePosition(1, append.prev, out);
  out.Varint(2, append.commit.value());
  if (!append.entries.empty()) {
    for (const Payload& piece : entries.pieces) out.Encoded(piece);
  }
  out.Varint(4, append.is_commit_notice ? 1 : 0);
}

// `bytes` is a part of `frame`.
bool ReadAppendFields(const Payload& frame, std::string_view bytes, raft::AppendRequest* append) {
  FieldReader in(bytes);
  if (!ReadPosition(in.Bytes(1).value_or(""), &append->prev)) return false;
  append->commit = Index(in.Varint(2));
  const auto owner = std::make_shared<const Payload>(frame);
  while (const std::optional<std::string_view> entry = in.Bytes(3)) {
    FieldReader fields(*entry);
    const Term term(fields.Varint(1));
    const Index index(fields.Varint(2));
    const uint64_t kind = fields.Varint(3);
    const std::string_view payload = fields.Bytes(4).value_or("");
    if (!fields.AtEnd() || kind > static_cast<uint64_t>(raft::EntryKind::kConfig)) return false;
    // Most entries of a batch have about the same size.
    if (append->entries.empty()) {
      append->entries.reserve(bytes.size() / (entry->size() + raft::kEntryOverheadBytes) * 5 / 4 +
                              1);
    }
    append->entries.push_back({.term = term,
                               .index = index,
                               .kind = static_cast<raft::EntryKind>(kind),
                               .payload = Payload::Slice(owner, payload)});
  }
  append->is_commit_notice = in.Varint(4) != 0;
  return in.AtEnd();
}

}  // namespace

std::vector<Payload> EncodeEntriesFrame(const CoreMessage& core, EncodedEntries* last) {
  const auto& append = std::get<raft::AppendRequest>(core.message.body);
  if (!append.entries.empty()) EncodeEntries(core.message.term, append.entries, last);
  EncodedPieces out;
  FieldWriter frame(&out);
  frame.Varint(1, kPeerFormat);
  frame.Nested(3, [&](FieldWriter& fields) {
    fields.Fixed64(1, core.message.from.value());
    fields.Fixed64(2, core.message.to.value());
    fields.Varint(3, core.message.term.value());
    fields.Nested(6, [&](FieldWriter& body) { WriteAppendFields(append, *last, body); });
    for (const raft::Position& entry : core.voided) WritePosition(15, entry, fields);
  });
  out.FinishPiece();
  return std::move(out.pieces);
}

std::optional<CoreMessage> DecodeEntriesFrame(const Payload& frame) {
  FieldReader in(frame.view());
  if (in.Varint(1) != kPeerFormat) return std::nullopt;
  FieldReader fields(in.Bytes(3).value_or(""));
  const NodeId from(fields.Fixed64(1));
  const NodeId to(fields.Fixed64(2));
  const Term term(fields.Varint(3));
  const std::optional<std::string_view> body = fields.Bytes(6);
  std::vector<raft::Position> voided;
  while (const std::optional<std::string_view> entry = fields.Bytes(15)) {
    if (!ReadPosition(*entry, &voided.emplace_back())) return std::nullopt;
  }
  if (!body.has_value() || !fields.AtEnd() || !in.AtEnd()) return std::nullopt;
  raft::AppendRequest append;
  if (!ReadAppendFields(frame, *body, &append)) return std::nullopt;
  return CoreMessage{.message = {.from = from, .to = to, .term = term, .body = std::move(append)},
                     .voided = std::move(voided)};
}

}  // namespace keel::node
