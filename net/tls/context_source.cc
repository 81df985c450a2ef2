#include "net/tls/context_source.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <utility>

namespace keel::net::tls {

namespace {

constexpr int64_t kNsPerSecond = 1'000'000'000;

int64_t Nanoseconds(const timespec& time) { return time.tv_sec * kNsPerSecond + time.tv_nsec; }

std::array<const std::string*, 4> PathsOf(const Options& options) {
  return {&options.certificate_file, &options.key_file, &options.trusted_ca_file,
          &options.crl_file};
}

// Opening a pipe again would block the thread of a connection until somebody writes to it.
Result<Files> ReadFilesAgain(const Options& options) {
  for (const std::string* path : PathsOf(options)) {
    struct stat found{};
    if (::stat(path->c_str(), &found) == 0 && S_ISFIFO(found.st_mode)) {
      return InvalidArgument(*path + " is a pipe, which is read only at the start");
    }
  }
  return ReadFiles(options);
}

// Returns `context` with the current revocation list, so that a revocation takes effect even while
// the other files are invalid.
std::shared_ptr<const Context> WithNewestCrl(const Options& options,
                                             std::shared_ptr<const Context> context) {
  const Result<Files> newest = ReadFilesAgain({.crl_file = options.crl_file});
  if (!newest.ok() || newest->crl == context->files().crl) return context;
  Files files = context->files();
  files.crl = newest->crl;
  return Context::Make(options, std::move(files)).value_or(context);
}

}  // namespace

ContextSource::ContextSource(const Options& options, OnChange on_change)
    : options_(options), on_change_(std::move(on_change)) {}

ContextSource::ContextSource(std::shared_ptr<const Context> context)
    : context_(std::move(context)), states_(Look()) {}

Result<std::unique_ptr<ContextSource>> ContextSource::Open(const Options& options,
                                                           OnChange on_change) {
  std::unique_ptr<ContextSource> source(new ContextSource(options, std::move(on_change)));
  FileStates states = source->Look();
  KEEL_ASSIGN_OR_RETURN(Files files, ReadFiles(options));
  KEEL_ASSIGN_OR_RETURN(auto context, Context::Make(options, std::move(files)));
  source->Use(std::move(states), std::move(context));
  return source;
}

std::shared_ptr<const Context> ContextSource::Current() {
  const std::shared_ptr<const Context> context = FollowFiles();
  if (!context->NeedsRenewal()) return context;
  auto renewed = Context::Make(context->options(), context->files()).value_or(context);
  const MutexLock lock(&mutex_);
  if (context_ == context) context_ = std::move(renewed);
  return context_;
}

std::shared_ptr<const Context> ContextSource::FollowFiles() {
  FileStates states = Look();
  std::shared_ptr<const Context> context;
  {
    const MutexLock lock(&mutex_);
    if (states == states_ && !IsRecent(states)) return context_;
    context = context_;
  }
  const std::shared_ptr<const Context> before = context;
  Result<Files> files = ReadFilesAgain(options_);
  Status failure = files.status();
  if (!files.ok()) {
    // The next read may succeed without a change of the files, once file descriptors are free.
    states.clear();
  } else {
    if (*files == context->files()) {
      Use(std::move(states), context);
      return context;
    }
    Result<std::shared_ptr<const Context>> made = Context::Make(options_, *std::move(files));
    failure = made.status();
    if (made.ok()) context = *std::move(made);
  }
  if (!failure.ok()) context = WithNewestCrl(options_, context);
  bool is_news = true;
  {
    const MutexLock lock(&mutex_);
    states_ = std::move(states);
    // Another thread may have created a context from the same files meanwhile.
    is_news = failure.ok() ? context_->files() != context->files() : refused_ != failure.message();
    refused_ = failure.message();
    if (context != before) context_ = context;
  }
  if (is_news && on_change_) on_change_(failure, *context);
  return context;
}

void ContextSource::Use(FileStates states, std::shared_ptr<const Context> context) {
  const MutexLock lock(&mutex_);
  states_ = std::move(states);
  context_ = std::move(context);
  refused_.clear();
}

ContextSource::FileStates ContextSource::Look() const {
  FileStates states;
  for (const std::string* path : PathsOf(options_)) {
    FileState& state = states.emplace_back();
    struct stat found{};
    if (path->empty() || ::stat(path->c_str(), &found) != 0) continue;
    state = {.inode = found.st_ino,
             .size_bytes = found.st_size,
             .modified_ns = Nanoseconds(found.st_mtim),
             .changed_ns = Nanoseconds(found.st_ctim)};
  }
  return states;
}

bool ContextSource::IsRecent(const FileStates& states) {
  const int64_t long_ago_ns = (std::time(nullptr) - 2) * kNsPerSecond;
  return std::ranges::any_of(
      states, [&](const FileState& state) { return state.changed_ns >= long_ago_ns; });
}

}  // namespace keel::net::tls
