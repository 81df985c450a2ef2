#include "server/backup/etcd/stream_sum.h"

#include <algorithm>
#include <utility>

namespace keel::backup {

namespace {

constexpr size_t kPaddedTo = 512;

}  // namespace

std::string StreamSum::Add(std::string_view bytes) {
  size_bytes_ += bytes.size();
  std::string body = std::exchange(tail_, {});
  body.reserve(body.size() + bytes.size());
  body.append(bytes);
  const size_t body_bytes = body.size() - std::min(body.size(), kSumBytes);
  tail_ = body.substr(body_bytes);
  body.resize(body_bytes);
  sha256_.Add(body);
  return body;
}

Status StreamSum::Check() {
  if (size_bytes_ % kPaddedTo != kSumBytes) {
    return DataLoss("sha256 checksum not found [bytes: " + std::to_string(size_bytes_) + "]");
  }
  if (sha256_.Finish() != tail_) return DataLoss("the checksum is wrong: the file is damaged");
  return {};
}

}  // namespace keel::backup
