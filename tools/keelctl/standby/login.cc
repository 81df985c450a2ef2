#include "tools/keelctl/standby/login.h"

#include <algorithm>
#include <vector>

#include "api/etcdserverpb/cluster.pb.h"
#include "base/fs/read_file.h"
#include "base/text.h"
#include "net/io/url.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

constexpr char kLoginFile[] = "/keel.env";
constexpr char kEndpointsVariable[] = "KEELCTL_ENDPOINTS=";

// No value that is used here contains a quote, but one may be within quotes.
std::string FindVariable(const std::string& text, std::string_view start) {
  for (std::string line : Split(text, '\n')) {
    std::erase(line, '\'');
    if (line.starts_with(start)) return line.substr(start.size());
  }
  return "";
}

}  // namespace

Status UseLogin(const std::string& directory, CallsOptions* options) {
  const Result<std::string> text = ReadFile(directory + kLoginFile);
  if (!text.ok()) return text.status().WithContext("--from-login");
  options->endpoints = SplitList(FindVariable(*text, kEndpointsVariable));
  std::ranges::sort(options->endpoints);
  options->user = FindVariable(*text, "KEELCTL_USER=");
  options->password = FindVariable(*text, "KEELCTL_PASSWORD=");
  options->tls.reset();
  // The path in the file is that on the host which has written it.
  if (!FindVariable(*text, "KEELCTL_CACERT=").empty())
    options->tls = keel::TlsOptions{.trusted_ca_file = directory + "/ca.pem"};
  if (!options->user.empty() && !options->password.empty()) return {};
  return InvalidArgument(directory + kLoginFile +
                         " has no login: make it with `keelctl app add NAME --standby`");
}

std::vector<std::string> ReadVoterUrls(Calls& source) {
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  const auto list = source.Any<etcdserverpb::MemberListResponse>(method::kMemberList, request);
  if (!list.ok()) return {};
  std::vector<std::string> urls;
  for (const etcdserverpb::Member& member : list->members()) {
    if (member.islearner() || member.clienturls().empty()) continue;
    if (net::ParseUrl(member.clienturls(0), {.allows_unix = false}).ok())
      urls.push_back(member.clienturls(0));
  }
  std::ranges::sort(urls);
  return urls;
}

Status SaveEndpoints(const std::string& directory, const std::vector<std::string>& urls) {
  KEEL_ASSIGN_OR_RETURN(const std::string text, ReadFile(directory + kLoginFile));
  std::vector<std::string> lines = Split(text, '\n');
  for (std::string& line : lines) {
    if (line.starts_with(kEndpointsVariable))
      line = kEndpointsVariable + ShellQuote(Join(urls, ","));
  }
  return WriteFile(directory + kLoginFile, Join(lines, "\n"));
}

}  // namespace keel::ctl
