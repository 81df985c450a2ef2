#include "server/backup/s3/s3_store.h"

#include <algorithm>
#include <pugixml.hpp>
#include <sstream>
#include <utility>

#include "base/bytes.h"
#include "base/timestamp.h"
#include "server/backup/s3/transfers.h"

namespace keel::backup {

namespace {

constexpr size_t kDeletedAtOnce = 1'000;  // a limit of S3
// A leader that writes 4 MiB a second for a month stays below this.
constexpr size_t kListedMax = 3'000'000;
// Get() is for segments, which have at most 20 MiB and one more entry.
constexpr size_t kObjectBytesMax = size_t{64} << 20;

class S3Store final : public ObjectStore {
 public:
  S3Store(std::shared_ptr<S3Client> client, const std::string& folder)
      : client_(std::move(client)), folder_(folder), prefix_(folder.empty() ? "" : folder + "/") {}

  [[nodiscard]] std::string address() const override { return client_->AddressOf(folder_); }
  [[nodiscard]] bool is_remote() const override { return true; }
  [[nodiscard]] std::unique_ptr<ObjectStore> Folder(const std::string& name) const override {
    return MakeS3Store(client_, name.empty() ? folder_ : prefix_ + name);
  }

  Result<std::vector<ObjectInfo>> ListAfter(const std::string& after) override {
    KEEL_ASSIGN_OR_RETURN(Listing listing, ListAll(after));
    std::erase_if(listing.objects, [&](const ObjectInfo& object) {
      return object.name <= after || object.name.starts_with('.');
    });
    std::ranges::sort(listing.objects, {}, &ObjectInfo::name);
    return std::move(listing.objects);
  }
  Result<std::vector<std::string>> ListNames() override {
    KEEL_ASSIGN_OR_RETURN(Listing listing, ListAll(""));
    for (ObjectInfo& object : listing.objects) listing.folders.push_back(std::move(object.name));
    // Some servers repeat the folder that a marker names.
    std::ranges::sort(listing.folders);
    listing.folders.erase(std::unique(listing.folders.begin(), listing.folders.end()),
                          listing.folders.end());
    return std::move(listing.folders);
  }
  Result<std::string> Get(const std::string& name) override {
    KEEL_ASSIGN_OR_RETURN(HttpReply reply, client_->Send({.key = prefix_ + name,
                                                          .reply_bytes_max = kObjectBytesMax}));
    return std::move(reply.body);
  }
  Result<std::unique_ptr<ReadableFile>> Open(const std::string& name) override {
    return StartDownload(client_, prefix_ + name);
  }

  Status Prepare() override { return {}; }
  Status Put(const std::string& name, std::string_view bytes) override {
    return client_
        ->Send({.method = "PUT", .key = prefix_ + name, .body = bytes, .is_valid = HasEtag})
        .status();
  }
  Result<std::unique_ptr<ObjectWriter>> Create(const std::string& name) override {
    return StartUpload(client_, prefix_ + name);
  }

  Status Remove(std::span<const std::string> names) override {
    Status failure;
    while (!names.empty()) {
      const auto some = names.first(std::min(names.size(), kDeletedAtOnce));
      names = names.subspan(some.size());
      KEEL_ASSIGN_OR_RETURN(const std::string refused, RemoveSome(some));
      if (failure.ok() && !refused.empty()) {
        failure = PermissionDenied("the server has refused to delete " +
                                   client_->AddressOf(ToPrintable(refused, 1'024)));
      }
    }
    return failure;
  }

  // Reads one page of 1,000 uploads. A later call finds any others.
  Status RemoveUnfinished(const IsAbandoned& is_abandoned) override {
    pugi::xml_document document;
    KEEL_ASSIGN_OR_RETURN(const pugi::xml_node root,
                          Ask({.query = {{"prefix", prefix_}, {"uploads", ""}}},
                              "ListMultipartUploadsResult", &document));
    for (const pugi::xml_node upload : root.children("Upload")) {
      const std::string key = upload.child_value("Key");
      if (!key.starts_with(prefix_) || key.find('/', prefix_.size()) != std::string::npos ||
          !is_abandoned(
              {.name = key.substr(prefix_.size()),
               .began_ms = ParseTimestamp(upload.child_value("Initiated")).value_or(0)})) {
        continue;
      }
      const Result<HttpReply> reply =
          client_->Send({.method = "DELETE",
                         .key = key,
                         .query = {{"uploadId", upload.child_value("UploadId")}}});
      if (reply.status().code() != Code::kNotFound) KEEL_RETURN_IF_ERROR(reply.status());
    }
    return {};
  }

 private:
  struct Listing {
    std::vector<ObjectInfo> objects;
    std::vector<std::string> folders;
  };

  // Sends a request whose reply is XML with this root. It adds that to the request's own check.
  Result<pugi::xml_node> Ask(S3Request request, const char* root, pugi::xml_document* document) {
    request.is_valid = [&, is_valid = request.is_valid](const HttpReply& reply) {
      return document->load_buffer(reply.body.data(), reply.body.size()) && document->child(root) &&
             (!is_valid || is_valid(reply));
    };
    KEEL_RETURN_IF_ERROR(client_->Send(request).status());
    return document->child(root);
  }

  // A damaged page must not look like one with fewer objects.
  [[nodiscard]] bool IsWholePage(const pugi::xml_node& page) const {
    const std::string_view is_truncated = page.child_value("IsTruncated");
    const bool has_any = page.child("Contents") || page.child("CommonPrefixes");
    const bool can_continue =
        is_truncated == "true" && (has_any || page.child("NextMarker").text());
    for (const pugi::xml_node object : page.children("Contents")) {
      if (!std::string_view(object.child_value("Key")).starts_with(prefix_)) return false;
    }
    return can_continue || is_truncated == "false";
  }

  Result<Listing> ListAll(const std::string& after) {
    Listing listing;
    pugi::xml_document document;
    S3Request request{
        .query = {{"delimiter", "/"}, {"prefix", prefix_}},
        .is_valid =
            [&](const HttpReply& /*reply*/) { return IsWholePage(document.document_element()); },
        .is_listing = true};
    if (!after.empty()) request.query["marker"] = prefix_ + after;
    while (true) {
      KEEL_ASSIGN_OR_RETURN(const pugi::xml_node page, Ask(request, "ListBucketResult", &document));
      for (const pugi::xml_node object : page.children("Contents")) {
        listing.objects.push_back({.name = object.child_value("Key") + prefix_.size(),
                                   .size_bytes = object.child("Size").text().as_ullong()});
      }
      for (const pugi::xml_node folder : page.children("CommonPrefixes")) {
        const std::string path = folder.child_value("Prefix");
        if (path.size() <= prefix_.size()) continue;
        listing.folders.push_back(path.substr(prefix_.size(), path.size() - prefix_.size() - 1));
      }
      if (!page.child("IsTruncated").text().as_bool()) return listing;
      if (listing.objects.size() + listing.folders.size() > kListedMax)
        return ResourceExhausted(address() + ": the server's list does not end");
      // A damaged marker could skip objects unnoticed, so the archive believes no absence in a
      // list.
      std::string marker = page.child_value("NextMarker");
      if (page.child("Contents") && (marker.empty() || !page.child("CommonPrefixes"))) {
        marker = prefix_ + listing.objects.back().name;
      }
      if (marker.empty() || std::exchange(request.query["marker"], marker) == marker) {
        return Unavailable(address() + ": the server repeats a page of its list");
      }
    }
  }

  // Returns the key of an object that was not deleted, or an empty text.
  Result<std::string> RemoveSome(std::span<const std::string> names) {
    pugi::xml_document document;
    pugi::xml_node list = document.append_child("Delete");
    for (const std::string& name : names) {
      list.append_child("Object").append_child("Key").text() = (prefix_ + name).c_str();
    }
    std::ostringstream text;
    document.save(text, "", pugi::format_raw);
    const std::string body = text.str();
    KEEL_ASSIGN_OR_RETURN(
        const pugi::xml_node result,
        Ask({.method = "POST", .query = {{"delete", ""}}, .body = body, .is_slow = true},
            "DeleteResult", &document));
    for (const pugi::xml_node error : result.children("Error")) {
      if (std::string_view(error.child_value("Code")) != "NoSuchKey") {
        return error.child_value("Key");
      }
    }
    return "";
  }

  const std::shared_ptr<S3Client> client_;
  const std::string folder_;
  const std::string prefix_;
};

}  // namespace

std::unique_ptr<ObjectStore> MakeS3Store(std::shared_ptr<S3Client> client,
                                         const std::string& folder) {
  return std::make_unique<S3Store>(std::move(client), folder);
}

}  // namespace keel::backup
