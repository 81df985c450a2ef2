#include "server/backup/s3/transfers.h"

#include <algorithm>
#include <deque>
#include <future>
#include <optional>
#include <pugixml.hpp>
#include <sstream>
#include <utility>

#include "base/numbers.h"

namespace keel::backup {

namespace {

constexpr size_t kParallelRequests = 4;
constexpr size_t kPartBytesMin = size_t{16} << 20;
constexpr size_t kPartBytesMax = size_t{1} << 30;
constexpr size_t kPartsMax = 10'000;  // a limit of S3
constexpr size_t kRangeBytes = size_t{8} << 20;
// The first request of a download is small, because many readers want only a header.
constexpr size_t kFirstRangeBytes = size_t{64} << 10;
constexpr size_t kComparedBytes = 128;

std::string RangeText(uint64_t offset, uint64_t size) {
  return std::to_string(offset) + "-" + std::to_string(offset + size - 1);
}

// Returns the size of the object, if the reply has as much of the range as the object does.
std::optional<uint64_t> CheckRange(const HttpReply& reply, uint64_t offset, uint64_t size) {
  if (reply.status == 200) return offset == 0 ? std::optional(reply.body.size()) : std::nullopt;
  const std::string range = reply.Header("content-range");
  const auto total = ParseNumber<uint64_t>(range.substr(range.find('/') + 1));
  if (!total.has_value() || *total <= offset) return std::nullopt;
  size = std::min(size, *total - offset);
  const bool fits = range.starts_with("bytes " + RangeText(offset, size) + "/");
  return fits && reply.body.size() == size ? total : std::nullopt;
}

Result<HttpReply> GetRange(S3Client* client, const std::string& key, uint64_t offset,
                           uint64_t size) {
  return client->Send({.key = key,
                       .range = RangeText(offset, size),
                       .reply_bytes_max = size + kFirstRangeBytes,
                       .is_valid = [&](const HttpReply& reply) {
                         return CheckRange(reply, offset, size).has_value();
                       }});
}

class Download final : public ReadableFile {
 public:
  Download(std::shared_ptr<S3Client> client, std::string key, HttpReply first)
      : client_(std::move(client)),
        key_(std::move(key)),
        size_bytes_(CheckRange(first, 0, kFirstRangeBytes).value_or(0)),
        held_(std::move(first.body)),
        requested_end_(held_.size()) {}

  Result<uint64_t> SizeBytes() const override { return size_bytes_; }

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    const size_t size =
        std::min<uint64_t>(buffer.size(), size_bytes_ - std::min(size_bytes_, offset));
    // A reader that goes back has found damage, so it gets fresh bytes.
    const bool goes_back = offset < read_end_;
    const bool continues = offset == next_offset_ && !goes_back;
    for (size_t done = 0; done < size;) {
      const uint64_t at = offset + done;
      if (!continues) {
        KEEL_ASSIGN_OR_RETURN(const std::string bytes, Fetch(at, size));
        done += bytes.copy(buffer.data(), size);
      } else if (at < held_offset_ + held_.size()) {
        done += held_.copy(buffer.data() + done, size - done, at - held_offset_);
      } else {
        KEEL_RETURN_IF_ERROR(TakeNextRange());
      }
    }
    if (continues || goes_back) next_offset_ = offset + size;
    if (continues) read_end_ = next_offset_;
    return size;
  }

 private:
  Result<std::string> Fetch(uint64_t offset, uint64_t size) const {
    KEEL_ASSIGN_OR_RETURN(HttpReply reply, GetRange(client_.get(), key_, offset, size));
    if (CheckRange(reply, offset, size) == size_bytes_) return std::move(reply.body);
    return Aborted(client_->AddressOf(key_) + " was replaced during the download: try again");
  }

  Status TakeNextRange() const {
    KEEL_RETURN_IF_ERROR(failure_);
    while (ahead_.size() < kParallelRequests && requested_end_ < size_bytes_) {
      const uint64_t size = std::min<uint64_t>(kRangeBytes, size_bytes_ - requested_end_);
      ahead_.push_back(
          std::async(std::launch::async, &Download::Fetch, this, requested_end_, size));
      requested_end_ += size;
    }
    Result<std::string> next = ahead_.front().get();
    ahead_.pop_front();
    if (!next.ok()) return failure_ = next.status();
    held_offset_ += held_.size();
    held_ = *std::move(next);
    return {};
  }

  const std::shared_ptr<S3Client> client_;
  const std::string key_;
  const uint64_t size_bytes_;
  mutable uint64_t next_offset_ = 0;  // a read from here continues the last one
  mutable uint64_t read_end_ = 0;     // how far the reader has taken the ranges
  mutable uint64_t held_offset_ = 0;
  mutable std::string held_;
  mutable uint64_t requested_end_;
  mutable Status failure_;
  mutable std::deque<std::future<Result<std::string>>> ahead_;  // their destructors wait
};

// Returns the text of an element below the root, or an empty text.
std::string FieldOf(const HttpReply& reply, const char* root, const char* name) {
  pugi::xml_document document;
  if (!document.load_buffer(reply.body.data(), reply.body.size())) return "";
  return document.child(root).child_value(name);
}

class Upload final : public ObjectWriter {
 public:
  Upload(std::shared_ptr<S3Client> client, std::string key)
      : client_(std::move(client)), key_(std::move(key)) {}
  ~Upload() override {
    running_.clear();
    if (upload_id_.empty()) return;
    // After a failure, a later RemoveUnfinished() finds the upload.
    (void)client_->Send(
        {.method = "DELETE", .key = key_, .query = {{"uploadId", upload_id_}}, .is_cleanup = true});
  }

  Status Append(std::string_view bytes) override {
    while (!bytes.empty()) {
      if (part_.size() == part_bytes_) KEEL_RETURN_IF_ERROR(SendPart());
      const size_t taken = std::min(bytes.size(), part_bytes_ - part_.size());
      part_.reserve(part_bytes_);
      part_.append(bytes.substr(0, taken));
      size_bytes_ += taken;
      bytes.remove_prefix(taken);
    }
    return {};
  }

  Status Complete() override {
    if (upload_id_.empty()) {
      return client_->Send({.method = "PUT", .key = key_, .body = part_, .is_valid = HasEtag})
          .status();
    }
    const std::string end = part_.substr(part_.size() - std::min(part_.size(), kComparedBytes));
    KEEL_RETURN_IF_ERROR(SendPart());
    while (!running_.empty()) KEEL_RETURN_IF_ERROR(AwaitPart());
    const std::string list = ListParts();
    // A failure can come with the status 200, because the server sends that before it works.
    const auto is_complete = [](const HttpReply& reply) {
      return !FieldOf(reply, "CompleteMultipartUploadResult", "ETag").empty();
    };
    const Result<HttpReply> reply = client_->Send({.method = "POST",
                                                   .key = key_,
                                                   .query = {{"uploadId", upload_id_}},
                                                   .body = list,
                                                   .is_valid = is_complete,
                                                   .is_slow = true});
    if (!reply.ok() && !ExistsWithEnd(end)) return reply.status();
    upload_id_.clear();
    return {};
  }

 private:
  Status Begin() {
    const auto id_of = [](const HttpReply& reply) {
      return FieldOf(reply, "InitiateMultipartUploadResult", "UploadId");
    };
    KEEL_ASSIGN_OR_RETURN(
        const HttpReply reply,
        client_->Send({.method = "POST",
                       .key = key_,
                       .query = {{"uploads", ""}},
                       .is_valid = [&](const HttpReply& each) { return !id_of(each).empty(); }}));
    upload_id_ = id_of(reply);
    return {};
  }

  Status SendPart() {
    if (upload_id_.empty()) KEEL_RETURN_IF_ERROR(Begin());
    const size_t running_max = std::max<size_t>(kParallelRequests * kPartBytesMin / part_bytes_, 1);
    while (running_.size() >= running_max) KEEL_RETURN_IF_ERROR(AwaitPart());
    const size_t number = etags_.size() + running_.size() + 1;
    if (number > kPartsMax) {
      return ResourceExhausted(client_->AddressOf(key_) +
                               " would be larger than 5 TiB: save it to a directory");
    }
    running_.push_back(
        std::async(std::launch::async, [this, number, part = std::exchange(part_, {})] {
          return client_->Send(
              {.method = "PUT",
               .key = key_,
               .query = {{"partNumber", std::to_string(number)}, {"uploadId", upload_id_}},
               .body = part,
               .is_valid = HasEtag});
        }));
    part_bytes_ = UploadPartBytes(size_bytes_);
    return {};
  }

  Status AwaitPart() {
    const Result<HttpReply> reply = running_.front().get();
    running_.pop_front();
    if (reply.ok()) etags_.push_back(reply->Header("etag"));
    return reply.status();
  }

  [[nodiscard]] std::string ListParts() const {
    pugi::xml_document document;
    pugi::xml_node root = document.append_child("CompleteMultipartUpload");
    for (size_t i = 0; i < etags_.size(); ++i) {
      pugi::xml_node part = root.append_child("Part");
      part.append_child("PartNumber").text() = std::to_string(i + 1).c_str();
      part.append_child("ETag").text() = etags_[i].c_str();
    }
    std::ostringstream text;
    document.save(text, "", pugi::format_raw);
    return text.str();
  }

  // If the reply to the completion was lost, the repeated request no longer finds the upload. Every
  // file of Keel and etcd ends with a hash of its content, so the end identifies the object.
  [[nodiscard]] bool ExistsWithEnd(const std::string& end) const {
    const uint64_t offset = size_bytes_ - end.size();
    const Result<HttpReply> reply = GetRange(client_.get(), key_, offset, end.size());
    return reply.ok() && reply->body == end &&
           CheckRange(*reply, offset, end.size()) == size_bytes_;
  }

  const std::shared_ptr<S3Client> client_;
  const std::string key_;
  std::string upload_id_;  // empty before the first part, and after the completion
  std::string part_;
  size_t part_bytes_ = UploadPartBytes(0);  // the size at which `part_` is full
  uint64_t size_bytes_ = 0;
  std::vector<std::string> etags_;
  std::deque<std::future<Result<HttpReply>>> running_;  // their destructors wait
};

}  // namespace

size_t UploadPartBytes(uint64_t offset) {
  return std::clamp<uint64_t>(offset / 1024, kPartBytesMin, kPartBytesMax);
}

std::unique_ptr<ObjectWriter> StartUpload(std::shared_ptr<S3Client> client, std::string key) {
  return std::make_unique<Upload>(std::move(client), std::move(key));
}

Result<std::unique_ptr<ReadableFile>> StartDownload(std::shared_ptr<S3Client> client,
                                                    std::string key) {
  KEEL_ASSIGN_OR_RETURN(HttpReply first, GetRange(client.get(), key, 0, kFirstRangeBytes));
  return std::make_unique<Download>(std::move(client), std::move(key), std::move(first));
}

}  // namespace keel::backup
