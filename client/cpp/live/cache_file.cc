// The file has a line with the format, a line with a checksum, and then each name and each value,
// preceded by its length and a colon.
#include "client/cpp/live/cache_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "base/numbers.h"
#include "client/cpp/host/observe.h"
#include "keel/releases.h"

namespace keel {

namespace {

constexpr std::string_view kCacheFormat = "libkeel cache 1\n";

// Closes a file at the end of the scope.
struct OpenFile {
  explicit OpenFile(int number) : fd(number) {}
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;
  ~OpenFile() {
    if (fd >= 0) close(fd);
  }
  const int fd;
};

std::string CacheHeader(const std::string& body) {
  return std::string(kCacheFormat) + ConfigVersion({{"body", body}}) + "\n";
}

std::optional<std::string> TakeCounted(std::string_view* text) {
  const size_t colon = text->find(':');
  const std::optional<size_t> size = ParseNumber<size_t>(text->substr(0, colon));
  if (colon == std::string_view::npos || !size || *size >= text->size() - colon)
    return std::nullopt;
  std::string taken(text->substr(colon + 1, *size));
  text->remove_prefix(colon + 1 + *size);
  return taken;
}

Result<CacheFile::Entries> ParseCache(const std::string& text) {
  const size_t header_bytes = CacheHeader("").size();
  if (text.size() < header_bytes || !text.starts_with(CacheHeader(text.substr(header_bytes)))) {
    return DataLoss("it is damaged, or another library has written it");
  }
  CacheFile::Entries entries;
  for (std::string_view rest = std::string_view(text).substr(header_bytes); !rest.empty();) {
    std::optional<std::string> name = TakeCounted(&rest);
    std::optional<std::string> value = TakeCounted(&rest);
    if (!name || !value) return DataLoss("it is damaged");
    entries[*std::move(name)] = *std::move(value);
  }
  return entries;
}

Result<CacheFile::Entries> ReadCache(const std::string& path) {
  // Without O_NONBLOCK, a named pipe in the file's place would block for ever.
  const OpenFile file(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  struct stat info{};
  if (file.fd < 0 || fstat(file.fd, &info) != 0) return ErrnoStatus(errno, "cannot open it");
  if (!S_ISREG(info.st_mode) || (info.st_mode & (S_IWGRP | S_IWOTH)) != 0 ||
      (info.st_uid != geteuid() && info.st_uid != 0)) {
    return PermissionDenied("it is no regular file, or other users may write it");
  }
  std::string text;
  std::array<char, 16384> buffer{};
  while (true) {
    const ssize_t got = read(file.fd, buffer.data(), buffer.size());
    if (got == 0) return ParseCache(text);
    if (got < 0 && errno != EINTR) return ErrnoStatus(errno, "cannot read it");
    if (got > 0) text.append(buffer.data(), static_cast<size_t>(got));
  }
}

Status WriteAndSync(int fd, std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = write(fd, text.data(), text.size());
    if (written < 0 && errno != EINTR) return ErrnoStatus(errno, "write");
    if (written > 0) text.remove_prefix(static_cast<size_t>(written));
  }
  return fsync(fd) == 0 ? Status() : ErrnoStatus(errno, "fsync");
}

}  // namespace

CacheFile::CacheFile(Options options)
    : observer_(std::move(options.observer)), directory_(std::move(options.directory)) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): libkeel never changes the environment.
  const char* const variable = std::getenv("KEEL_CACHE_DIRECTORY");
  if (directory_.empty() && variable != nullptr) directory_ = variable;
  if (directory_.empty()) return;
  path_ = directory_ + "/" + std::string(options.kind) + "-" +
          ConfigVersion({{"subject", options.subject}}) + ".cache";
}

std::optional<CacheFile::Entries> CacheFile::Read() const {
  if (path_.empty()) return std::nullopt;
  Result<Entries> entries = ReadCache(path_);
  if (entries.ok()) return *std::move(entries);
  if (entries.status().code() != Code::kNotFound) {
    WriteLog(observer_, LogRecord::Level::kWarning, "ignoring the cache " + path_,
             entries.status());
  }
  return std::nullopt;
}

void CacheFile::Write(const Entries& entries) {
  if (path_.empty()) return;
  std::string body;
  for (const auto& [name, value] : entries) {
    body.append(std::to_string(name.size())).append(":").append(name);
    body.append(std::to_string(value.size())).append(":").append(value);
  }
  const std::string header = CacheHeader(body);
  if (header == written_checksum_) return;
  const Status status = Replace(header + body);
  written_checksum_ = status.ok() ? header : "";
  if (!std::exchange(has_failed_, !status.ok()) && !status.ok()) {
    WriteLog(observer_, LogRecord::Level::kWarning, "cannot write the cache " + path_, status);
  }
}

Status CacheFile::Replace(const std::string& text) const {
  // If a directory cannot be created, mkostemp reports the error.
  for (size_t slash = 0; slash != std::string::npos;) {
    slash = directory_.find('/', slash + 1);
    mkdir(directory_.substr(0, slash).c_str(), S_IRWXU);
  }
  // mkostemp gives the file the mode 0600.
  std::string temporary = path_ + ".XXXXXX";
  const OpenFile file(mkostemp(temporary.data(), O_CLOEXEC));
  if (file.fd < 0) return ErrnoStatus(errno, "cannot create a file there");
  Status status = WriteAndSync(file.fd, text);
  if (status.ok() && std::rename(temporary.c_str(), path_.c_str()) != 0) {
    status = ErrnoStatus(errno, "rename");
  }
  if (!status.ok()) {
    unlink(temporary.c_str());
    return status;
  }
  const OpenFile directory(open(directory_.c_str(), O_RDONLY | O_CLOEXEC | O_DIRECTORY));
  if (directory.fd < 0 || fsync(directory.fd) != 0) return ErrnoStatus(errno, directory_);
  return {};
}

}  // namespace keel
