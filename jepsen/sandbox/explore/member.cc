#include "jepsen/sandbox/explore/member.h"

#include <optional>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "base/fs/read_file.h"
#include "jepsen/sandbox/explore/calls.h"

namespace keel::jepsen::explore {
namespace {

constexpr auto kMemberTimeout = std::chrono::seconds(60);
constexpr size_t kMemberLogBytesMax = 1'500;

}  // namespace

void RunLoop(net::EventLoop* loop, Duration time) {
  const auto time_us = std::chrono::duration_cast<std::chrono::microseconds>(time).count();
  loop->PostAfter(static_cast<uint64_t>(time_us), [loop] { loop->Stop(); });
  loop->Run();
}

Member::Member(const Options& options, std::unique_ptr<PortClaim> ports)
    : loop_(options.loop),
      log_path_(options.directory + "/member.log"),
      ports_(std::move(ports)),
      channel_(loop_, {.address = address(),
                       .grpc = {.message_bytes_max = net::kMessageBytesMax},
                       .backoff_us_min = 5'000,
                       .backoff_us_max = 10'000}) {}

Result<std::unique_ptr<Member>> Member::Start(const Options& options) {
  KEEL_ASSIGN_OR_RETURN(auto ports, PortClaim::Make(3));
  const std::string client_url = "http://127.0.0.1:" + std::to_string(ports->ports()[0]);
  const std::string peer_url = "http://127.0.0.1:" + std::to_string(ports->ports()[1]);
  std::unique_ptr<Member> member(new Member(options, std::move(ports)));
  KEEL_ASSIGN_OR_RETURN(
      member->process_,
      Child::Start(
          {.arguments = {options.program, "--name=n1",
                         "--data-dir=" + options.directory + "/member",
                         "--listen-client-urls=" + client_url,
                         "--advertise-client-urls=" + client_url, "--listen-peer-urls=" + peer_url,
                         "--initial-advertise-peer-urls=" + peer_url,
                         "--initial-cluster=n1=" + peer_url, "--client-threads=1"},
           .log_path = member->log_path_,
           .is_isolated = true}));
  etcdserverpb::RangeRequest probe;
  probe.set_key("probe");
  for (const Time deadline = Now() + kMemberTimeout;;) {
    const Status serves = member->Call(kRangePath, probe);
    if (serves.ok()) return member;
    KEEL_RETURN_IF_ERROR(member->CheckRunning());
    if (Now() > deadline) return serves.WithContext("the member does not start");
  }
}

Status Member::CheckRunning() {
  if (process_->IsRunning()) return {};
  const std::string log = ReadFile(log_path_).value_or("");
  return Internal("the member has exited; its log ends with\n" +
                  log.substr(log.size() - std::min(log.size(), kMemberLogBytesMax)));
}

void Member::CopyLogin(const net::Metadata& metadata) {
  for (const std::string_view name : {"token", "authorization"}) {
    const auto token = metadata.Find(name);
    if (!token) continue;
    login_.Clear();
    login_.Add({name, *token});
  }
}

Status Member::Call(std::string_view path, const google::protobuf::MessageLite& request,
                    google::protobuf::MessageLite* reply) {
  std::optional<net::UnaryResult> result;
  net::CallUnary(&channel_,
                 {.path = std::string(path),
                  .metadata = login_,
                  .timeout_us = std::chrono::microseconds(kMemberTimeout).count()},
                 Payload::Of(request.SerializeAsString()),
                 [&result](net::UnaryResult done) { result = std::move(done); });
  while (!result) RunLoop(loop_, std::chrono::milliseconds(1));
  if (result->status.ok() && reply != nullptr && !reply->ParseFromString(result->response)) {
    return Internal("the member's reply is no " + reply->GetTypeName());
  }
  return result->status;
}

}  // namespace keel::jepsen::explore
