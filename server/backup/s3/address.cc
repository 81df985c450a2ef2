#include "server/backup/s3/address.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <utility>

#include "base/text.h"
#include "server/backup/s3/s3_store.h"
#include "server/backup/store/directory_store.h"

namespace keel::backup {

namespace {

constexpr std::string_view kS3Scheme = "s3://";

struct S3Address {
  std::string bucket;
  std::string folder;
};

// No message shows the address, because a wrong one may contain credentials.
Result<S3Address> ParseS3Address(std::string_view address) {
  if (!address.starts_with(kS3Scheme)) {
    return InvalidArgument(
        "unknown kind of address: want a path or s3://BUCKET/PREFIX; for another service than "
        "AWS, set AWS_ENDPOINT_URL too");
  }
  address.remove_prefix(kS3Scheme.size());
  while (address.ends_with('/')) address.remove_suffix(1);
  std::vector<std::string> parts = Split(address, '/');
  S3Address parsed{.bucket = parts.front()};
  parts.erase(parts.begin());
  parsed.folder = Join(parts, "/");
  const bool is_bucket =
      !parsed.bucket.empty() && parsed.bucket.front() != '.' &&
      LowerCase(parsed.bucket).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") ==
          std::string::npos;
  if (!is_bucket || address.find('?') != std::string_view::npos) {
    return InvalidArgument(
        "invalid address: want s3://BUCKET/PREFIX; the endpoint, the region and the credentials "
        "belong into AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  }
  const auto is_odd = [](const std::string& part) {
    return part.empty() || part == "." || part == ".." || !IsUtf8(part) ||
           std::ranges::any_of(part, [](unsigned char c) { return c < ' '; });
  };
  if (std::ranges::any_of(parts, is_odd)) {
    return InvalidArgument(
        "invalid prefix in s3://BUCKET/PREFIX: remove \"//\", \".\", \"..\" and control "
        "characters");
  }
  return parsed;
}

}  // namespace

bool IsUrl(std::string_view address) {
  const size_t colon = address.find(':');
  if (colon == std::string_view::npos || address.find('/') < colon) return false;
  return address.substr(colon).starts_with(":/") || LowerCase(address.substr(0, colon)) == "s3";
}

Status CheckAddress(std::string_view address) {
  return IsUrl(address) ? ParseS3Address(address).status() : Status();
}

Status CheckArchiveIsOutside(const std::string& address, const std::string& data_dir) {
  if (address.empty() || IsUrl(address)) return {};
  const auto resolve = [](const std::string& path) {
    std::error_code ignored;
    return (std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored) /
            "")
        .string();
  };
  // A path that cannot be resolved is empty. Its first use reports why.
  const std::string directory = resolve(data_dir);
  if (directory.empty() || !resolve(address).starts_with(directory)) return {};
  return InvalidArgument(
      address + " is inside the data directory " + data_dir +
      ", so the backups would be lost with the data: choose S3 or a shared directory");
}

Result<std::unique_ptr<ObjectStore>> OpenStore(const std::string& address,
                                               const StoreEnvironment& environment) {
  if (!IsUrl(address)) {
    return std::make_unique<DirectoryStore>(
        DirectoryStore::Options{.files = environment.files, .directory = address});
  }
  KEEL_ASSIGN_OR_RETURN(const S3Address parsed, ParseS3Address(address));
  const auto get_variable = [](const char* name) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): Keel never changes its environment.
    const char* const value = std::getenv(name);
    return std::string(value == nullptr ? "" : value);
  };
  KEEL_ASSIGN_OR_RETURN(auto client, S3Client::Open({.files = environment.files,
                                                     .clock = environment.clock,
                                                     .get_variable = get_variable,
                                                     .must_stop = environment.must_stop,
                                                     .bucket = parsed.bucket}));
  return MakeS3Store(std::move(client), parsed.folder);
}

Result<ObjectPlace> OpenPlaceOf(const std::string& address, const StoreEnvironment& environment) {
  KEEL_RETURN_IF_ERROR(CheckAddress(address));
  const size_t slash = address.rfind('/');
  ObjectPlace place{.name = address.substr(slash + 1)};
  if (place.name.empty() || (IsUrl(address) && slash < kS3Scheme.size())) {
    return InvalidArgument(address + " names no file: add a name such as backup.keel");
  }
  KEEL_ASSIGN_OR_RETURN(place.store, OpenStore(DirectoryOf(address), environment));
  return place;
}

}  // namespace keel::backup
