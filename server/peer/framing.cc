#include "server/peer/framing.h"

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "base/coding.h"
#include "base/magic.h"

namespace keel::peers {

namespace {

// A header alone reserves at most this much memory. It is enough for a full batch of entries.
constexpr size_t kReservedBodyBytesMax = size_t{1280} << 10;

// Moves bytes from the front of *from until *to has `size_bytes`, and returns whether it has them.
bool FillTo(size_t size_bytes, std::string_view* from, std::string* to) {
  const std::string_view part = from->substr(0, size_bytes - to->size());
  to->append(part);
  from->remove_prefix(part.size());
  return to->size() == size_bytes;
}

// Development builds seeded the checksum with this number alone, or with another magic number.
uint64_t LengthAndKind(FrameKind kind, size_t body_bytes) {
  return (uint64_t{body_bytes} << 8) | static_cast<uint64_t>(kind);
}

uint64_t SeedOf(FrameKind kind, size_t body_bytes) {
  return DecodeFixed64(magic::kPeerFrames.data()) ^ LengthAndKind(kind, body_bytes);
}

uint32_t ChecksumOf(FrameKind kind, std::string_view body) {
  return Checksum32(body, SeedOf(kind, body.size()));
}

size_t TotalBytes(const std::vector<Payload>& pieces) {
  size_t size_bytes = 0;
  for (const Payload& piece : pieces) size_bytes += piece.size();
  return size_bytes;
}

uint32_t ChecksumOf(FrameKind kind, const std::vector<Payload>& body) {
  if (body.size() == 1) return ChecksumOf(kind, body.front().view());
  StreamingChecksum checksum(SeedOf(kind, TotalBytes(body)));
  for (const Payload& piece : body) checksum.Append(piece.view());
  return static_cast<uint32_t>(checksum.Digest());
}

bool IsKind(uint8_t byte) {
  return byte >= static_cast<uint8_t>(FrameKind::kHello) &&
         byte <= static_cast<uint8_t>(FrameKind::kReceipt);
}

}  // namespace

size_t WireFrame::size_bytes() const { return header.size() + TotalBytes(body); }

WireFrame MakeWireFrame(FrameKind kind, std::vector<Payload> body) {
  std::string header;
  AppendFixed32(&header, static_cast<uint32_t>(TotalBytes(body)));
  header.push_back(static_cast<char>(kind));
  AppendFixed32(&header, ChecksumOf(kind, body));
  return {.header = std::move(header), .body = std::move(body)};
}

void AppendWireFrame(FrameKind kind, std::string_view body, std::string* out) {
  out->append(MakeWireFrame(kind, {Payload::Slice(nullptr, body)}).header);
  out->append(body);
}

void FrameReader::Append(std::string_view bytes) {
  if (!reason_.ok()) return;
  buffered_bytes_ += bytes.size();
  while (!bytes.empty() && reason_.ok()) {
    if (header_.size() < kFrameHeaderBytes) reason_ = ReadHeader(&bytes);
    if (header_.size() == kFrameHeaderBytes && reason_.ok()) reason_ = ReadBody(&bytes);
  }
}

Status FrameReader::ReadHeader(std::string_view* bytes) {
  if (!FillTo(kFrameHeaderBytes, bytes, &header_)) return {};
  const size_t length = DecodeFixed32(header_.data());
  const auto kind = static_cast<uint8_t>(header_[4]);
  if (!IsKind(kind)) return DataLoss("the peer sent a frame of an unknown kind");
  const bool is_message = static_cast<FrameKind>(kind) == FrameKind::kMessage;
  // Check the length before waiting for the body, so that a wrong length cannot cost memory.
  if (length > (is_message ? message_bytes_max_ : kSmallBodyBytesMax)) {
    return DataLoss("the peer sent a frame that is too large");
  }
  body_.reserve(std::min(length, kReservedBodyBytesMax));
  return {};
}

Status FrameReader::ReadBody(std::string_view* bytes) {
  if (!FillTo(DecodeFixed32(header_.data()), bytes, &body_)) return {};
  const auto kind = static_cast<FrameKind>(header_[4]);
  if (const uint32_t stored = DecodeFixed32(header_.data() + 5);
      stored != ChecksumOf(kind, body_)) {
    const uint64_t seed = LengthAndKind(kind, body_.size());
    bool is_prerelease = stored == Checksum32(body_, seed);
    for (const std::string_view old : magic::kPrereleasePeerFrames) {
      is_prerelease |= stored == Checksum32(body_, seed ^ DecodeFixed64(old.data()));
    }
    if (is_prerelease) {
      return FailedPrecondition(
          "the peer runs a build from before Keel's first published version, with another "
          "protocol: install the same version on all members");
    }
    return DataLoss("the peer sent a frame with a wrong checksum");
  }
  // A body above the reserved size has grown in steps, and nobody would count the unused memory.
  if (body_.size() > kReservedBodyBytesMax) body_.shrink_to_fit();
  complete_.push_back({.kind = kind, .body = Payload::Of(std::exchange(body_, {}))});
  header_.clear();
  return {};
}

FrameReader::Outcome FrameReader::Next(Frame* frame) {
  if (complete_.empty()) return reason_.ok() ? Outcome::kNeedsMore : Outcome::kBroken;
  *frame = std::move(complete_.front());
  complete_.pop_front();
  buffered_bytes_ -= kFrameHeaderBytes + frame->body.size();
  return Outcome::kFrame;
}

}  // namespace keel::peers
