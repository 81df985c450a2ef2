// keelctl console: serves the console's pages on loopback, and relays their calls to the cluster.
//
// Other users of this machine and foreign web pages can reach the port too, so every call needs a
// token. One browser gets it in exchange for the secret of the link. docs/guides/console.md lists
// the attacks that this must withstand.
#include <sys/wait.h>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/errors/list.h"
#include "api/keel/console.pb.h"
#include "base/process/spawn.h"
#include "base/process/temp_directory.h"
#include "base/run_on.h"
#include "base/text.h"
#include "client/cpp/core/dispatcher.h"
#include "net/services/http_gateway.h"
#include "net/services/json_messages.h"
#include "net/transport/server.h"
#include "server/auth/secrets.h"
#include "server/console/routes.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/console/relay.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {
namespace {

// The members apply their own limit, which is usually far lower.
constexpr size_t kConsoleRequestBytesMax = size_t{64} << 20;

// Replaces profile.js of the pages. A cookie would also go to the other ports of this address,
// where other users may listen. localStorage belongs to one port, and serves all tabs.
constexpr const char* kProfileScript = R"(
const [, secret] = /^#secret=([\w-]+)$/.exec(location.hash) ?? [];
if (secret) {
  history.replaceState(null, '', location.pathname);
  const response = await fetch('/console/token', { method: 'POST', body: secret });
  if (response.ok) localStorage.setItem('keel-profile', await response.text());
}
export const profile = JSON.parse(localStorage.getItem('keel-profile') ?? '{}');
)";

// Belongs to the client's I/O thread.
class LocalConsole {
 public:
  LocalConsole(keel::Dispatcher* client, std::string user)
      : loop_(&client->executor()),
        user_(std::move(user)),
        relay_(client),
        gateway_({.methods = &relay_.methods(),
                  .executor = loop_,
                  .pool = loop_,
                  .check_login = std::bind_front(&LocalConsole::CheckToken, this),
                  .message_bytes_max = kConsoleRequestBytesMax}) {
    pages_.SetAccess(
        {.hosts = {"127.0.0.1", "localhost"}, .console_hosts = std::vector<std::string>()});
    console::AddRoutes(&pages_);
    console::AddFile({.name = "profile.js", .bytes = kProfileScript}, &pages_);
    pages_.Add({"POST", "/console/token"}, std::bind_front(&LocalConsole::ExchangeSecret, this));
    gateway_.AddTo(&pages_, net::HttpGateway::Form::kJson);
  }

  // Returns the link. The system chooses the port, because another user who knew it in advance
  // could listen there first, and leave a script in the browser.
  Result<std::string> Listen() {
    net::ServerOptions options{.address = {.host = "127.0.0.1"}};
    options.session.http1.body_bytes_max = kConsoleRequestBytesMax;
    KEEL_ASSIGN_OR_RETURN(server_, net::Server::Start(loop_, std::move(options),
                                                      {.methods = &no_methods_, .http = &pages_}));
    return "http://" + server_->address().ToString() + "/#secret=" + secret_;
  }

 private:
  void ExchangeSecret(net::HttpCall call, const net::HttpRequest& request) {
    if (!auth::SameSecret(request.body, secret_) || std::exchange(is_secret_used_, true)) {
      return call.Respond(net::ErrorResponse(StatusOf(ApiError::kConsoleLinkUsed)));
    }
    call.Respond({.content_type = net::kJsonType,
                  .body = JsonObject().Text("user", user_).Text("token", token_).End()});
  }

  void CheckToken(const net::CallContext& context, bool /*is_tiny*/,
                  OnceCallback<Status> done) const {
    const std::string_view given = context.metadata.Find("authorization").value_or("");
    done(auth::SameSecret(given, token_) ? Status() : StatusOf(ApiError::kConsoleLinkUsed));
  }

  net::EventLoop* const loop_;
  const std::string user_;
  const std::string secret_ = EncodeUrlBase64(auth::RandomSecret());
  const std::string token_ = EncodeUrlBase64(auth::RandomSecret());
  bool is_secret_used_ = false;
  Relay relay_;
  const net::MethodTable no_methods_;  // a gRPC call would bypass the gateway's check of the token
  net::HttpTable pages_;
  std::unique_ptr<net::Server> server_;
  net::HttpGateway gateway_;
};

// Makes the first call of the pages, so that a wrong profile is reported in the terminal.
ExitCode CheckConsoleAccess(CommandContext& context) {
  const Status status =
      context.calls().Any<api::GetClusterResponse>(kGetCluster, api::GetClusterRequest()).status();
  if (status.ok()) return ExitCode::kSuccess;
  if (status.code() == Code::kUnimplemented) {
    return context.Fail(ExitCode::kBadFeature,
                        "the server has no console: it must be keeld, with --enable-console and "
                        "--enable-grpc-gateway");
  }
  const ExitCode code = context.Fail(status);
  if (!context.settings().calls.user.empty() && status.code() == Code::kDeadlineExceeded) {
    context.terminal().Note(
        "a login with a password needs a quorum; a user's --cert without --user does not");
  }
  return code;
}

// Returns the program that opens a page; empty if none should run.
std::string ChooseBrowser(const CommandContext& context) {
  if (context.flags().Switch("no-browser")) return "";
  if (!context.Variable("BROWSER").empty()) return context.Variable("BROWSER");
  return (context.Variable("DISPLAY") + context.Variable("WAYLAND_DISPLAY")).empty() ? ""
                                                                                     : "xdg-open";
}

// Every user can read the arguments of a process, so the browser gets the link in a private file.
Result<pid_t> StartBrowser(const std::string& program, const TempDirectory& directory,
                           const std::string& link) {
  const std::string path = directory.directory() + "/console.html";
  KEEL_RETURN_IF_ERROR(WriteFile(
      path, R"(<!doctype html><meta http-equiv="refresh" content="0;url=)" + link + "\">\n"));
  return Spawn({.arguments = {program, path},
                .has_own_session = true,
                .input = SpawnOptions::kNullDevice,
                .output = SpawnOptions::kNullDevice,
                .errors = SpawnOptions::kNullDevice,
                .inherits_descriptors = false});
}

ExitCode RunConsole(CommandContext& context) {
  // This forks, so it must precede the client's thread.
  const std::string browser = ChooseBrowser(context);
  Result<std::unique_ptr<TempDirectory>> directory = std::unique_ptr<TempDirectory>();
  if (!browser.empty()) directory = TempDirectory::Start("keel-console");
  if (const ExitCode code = CheckConsoleAccess(context); code != ExitCode::kSuccess) return code;

  keel::Dispatcher* const core = context.calls().client().core();
  std::unique_ptr<LocalConsole> local;
  const Result<std::string> link = RunOn(&core->executor(), [&] {
    local = std::make_unique<LocalConsole>(core, context.UserName());
    return local->Listen();
  });
  if (link.ok()) {
    context.terminal().Note("This link opens the console. It works once; Ctrl-C ends the console.");
    context.Out(*link + "\n");
    Result<pid_t> started = pid_t{0};
    if (!browser.empty()) {
      started = directory.ok() ? StartBrowser(browser, **directory, *link) : directory.status();
    }
    if (!started.ok()) {
      context.terminal().Note("Open the link yourself, because no browser has started: " +
                              std::string(started.status().message()));
    }
    interrupt::SleepUntil(std::chrono::steady_clock::time_point::max());
    if (started.ok() && *started != 0) ::waitpid(*started, nullptr, WNOHANG);
  }
  RunOn(&core->executor(), [&] { local.reset(); });
  return link.ok() ? ExitCode::kSuccess : context.Fail(link.status());
}

constexpr Flag kConsoleFlags[] = {
    {"no-browser", 0, FlagKind::kSwitch, "false", "only print the link"}};
constexpr std::string_view kConsoleDetails =
    "Serves the console on 127.0.0.1 until Ctrl-C, and prints a link that works once. On a\n"
    "desktop it also starts a browser: the program in $BROWSER, or else xdg-open.\n";

const Registration kConsoleCommand(heading::kStart, 40,
                                   {{"console", "[options]",
                                     "Opens the web console with your certificate or login",
                                     RunConsole, kConsoleDetails, kConsoleFlags}});

}  // namespace
}  // namespace keel::ctl
