#include "server/process/tls_contexts.h"

#include <ctime>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/tls/issue.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

using net::tls::Context;
using net::tls::ContextSource;

constexpr uint64_t kWatchIntervalUs = 1'000'000;
constexpr int64_t kSecondsPerYear = int64_t{365} * 86'400;
// At startup, the member replaces a self-signed certificate that expires within this time.
constexpr int64_t kLeftSecondsMin = int64_t{30} * 86'400;

Result<std::unique_ptr<ContextSource>> OpenFiles(const net::tls::Options& options,
                                                 const char* port) {
  return ContextSource::Open(options, [port](const Status& status, const Context& context) {
    if (status.ok()) {
      KEEL_LOG(kInfo, "tls_files_reloaded")
          .Word("port", port)
          .Word("certificate", context.options().certificate_file);
    } else {
      KEEL_LOG(kError, "tls_files_refused")
          .Word("port", port)
          .Text("reason", status.message())
          .Text("hint", "the previous files stay in use");
    }
  });
}

Status WriteFile(const std::string& path, const std::string& contents,
                 std::filesystem::perms permissions) {
  const std::string unfinished = path + ".new";
  std::ofstream file(unfinished, std::ios::binary | std::ios::trunc);
  std::error_code error;
  // Restrict access before the file has contents.
  std::filesystem::permissions(unfinished, permissions, error);
  file << contents;
  file.close();
  if (!error && file.good()) std::filesystem::rename(unfinished, path, error);
  if (!error && file.good()) return {};
  return FailedPrecondition("--auto-tls: cannot write " + path + ": " + error.message());
}

// A common name has at most 64 characters, but the name of a member may be longer.
std::string CommonNameOf(const Config& config) {
  return config.name.size() <= 64 ? config.name : "keeld";
}

Status MakeSelfSigned(const Config& config, const net::tls::Options& options) {
  KEEL_ASSIGN_OR_RETURN(
      const net::tls::KeyPair pair,
      net::tls::IssueCertificate({.common_name = CommonNameOf(config),
                                  .hosts = options.issued_hosts,
                                  .valid_s = config.self_signed_years * kSecondsPerYear}));
  std::error_code error;
  std::filesystem::create_directories(std::filesystem::path(options.certificate_file).parent_path(),
                                      error);
  using std::filesystem::perms;
  const perms own = perms::owner_read | perms::owner_write;
  KEEL_RETURN_IF_ERROR(WriteFile(options.key_file, pair.key, own));
  return WriteFile(options.certificate_file, pair.certificate,
                   own | perms::group_read | perms::others_read);
}

}  // namespace

Result<std::unique_ptr<TlsContexts>> TlsContexts::Open(const Config& config) {
  std::unique_ptr<TlsContexts> opened(new TlsContexts(config));
  if (!config.client_tls.certificate_file.empty()) {
    KEEL_ASSIGN_OR_RETURN(opened->clients_, OpenFiles(config.client_tls, "client"));
  }
  if (!config.peer_tls.certificate_file.empty()) {
    KEEL_ASSIGN_OR_RETURN(opened->peers_, OpenFiles(config.peer_tls, "peer"));
  } else if (config.peer_auto_tls) {
    KEEL_ASSIGN_OR_RETURN(net::tls::KeyPair pair,
                          net::tls::IssueCertificate({.common_name = CommonNameOf(config)}));
    KEEL_ASSIGN_OR_RETURN(
        auto context, Context::Make(config.peer_tls, {.certificate = std::move(pair.certificate),
                                                      .key = std::move(pair.key)}));
    opened->peers_ = std::make_unique<ContextSource>(std::move(context));
  }
  if (!config.peer_dial_tls.certificate_file.empty()) {
    KEEL_ASSIGN_OR_RETURN(opened->dial_, OpenFiles(config.peer_dial_tls, "peer-client"));
  }
  return opened;
}

Status TlsContexts::OpenSelfSigned() {
  if (!config_.client_auto_tls) return {};
  net::tls::Options options = config_.client_tls;
  options.certificate_file = config_.data_dir + "/tls/client.pem";
  options.key_file = config_.data_dir + "/tls/client.key";
  auto source = OpenFiles(options, "client");
  if (!source.ok() || (*source)->Current()->expires_s() < std::time(nullptr) + kLeftSecondsMin) {
    KEEL_RETURN_IF_ERROR(MakeSelfSigned(config_, options));
    source = OpenFiles(options, "client");
    KEEL_LOG(kInfo, "tls_certificate_made").Word("path", options.certificate_file);
  }
  if (!source.ok()) return source.status();
  clients_ = *std::move(source);
  return {};
}

void TlsContexts::Watch(Executor* executor) {
  (void)executor->PostAfter(kWatchIntervalUs, [this, executor] {
    for (ContextSource* const source : {clients_.get(), peers_.get(), dial_.get()}) {
      if (source != nullptr) (void)source->Current();
    }
    Watch(executor);
  });
}

peers::TlsOptions TlsContexts::peers() const {
  peers::TlsOptions options = config_.peer_rules;
  options.accept = peers_.get();
  options.dial = dial_ == nullptr ? peers_.get() : dial_.get();
  return options;
}

void TlsContexts::AddTo(metrics::Page* page) const {
  for (const auto& [port, source] :
       {std::pair("client", clients_.get()), std::pair("peer", peers_.get())}) {
    if (source == nullptr) continue;
    page->Add({"keel_tls_certificate_expiry_timestamp_seconds",
               "When the certificate of the port expires, or its CA with --ca-dir, in seconds "
               "since 1970."},
              static_cast<double>(source->Current()->expires_s()), {{"port", port}});
  }
}

}  // namespace keel::server
