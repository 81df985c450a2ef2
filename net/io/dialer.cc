#include "net/io/dialer.h"

#include <algorithm>
#include <utility>

#include "api/errors/errors.h"
#include "base/check.h"
#include "base/mutant.h"
#include "net/io/resolve.h"

namespace keel::net {

namespace {

// With many addresses the steps follow each other faster, so that all start within a few seconds.
constexpr uint64_t kManyStepsUs = 1'000'000;

std::string ConnectingTo(const Address& address) { return "connecting to " + address.ToString(); }

}  // namespace

Dialer::Dialer(const Environment& environment, Options options, OnceCallback<Outcome> done)
    : environment_(environment), options_(std::move(options)), done_(std::move(done)) {
  const size_t count = options_.addresses.size();
  KEEL_CHECK(count > 0) << "a dialer needs an address";
  for (size_t i = 0; i < count; ++i) {
    Step& step = planned_.emplace_back();
    step.address = options_.addresses[(options_.rotation + i) % count];
    if (step.address.path.empty() && IsNumericHost(step.address.host)) {
      step.ip = step.address.host;
    }
  }
  environment_.executor->Post(alive_.Guard([this] { StartNextStep(); }));
}

Dialer::~Dialer() { EndAllSteps(); }

bool Dialer::is_resolving() const {
  return std::ranges::any_of(running_, [](const Step& step) { return step.lookup != nullptr; });
}

void Dialer::StartNextStep() {
  Executor* const executor = environment_.executor;
  executor->Cancel(std::exchange(stagger_, {}));
  if (planned_.empty()) return running_.empty() ? GiveUp() : void();
  running_.splice(running_.end(), planned_, planned_.begin());
  Step* const step = &running_.back();
  if (!planned_.empty()) {
    const uint64_t share_us = kManyStepsUs / (planned_.size() + running_.size());
    stagger_ = executor->PostAfter(std::min(kStaggerUs, share_us), [this] { StartNextStep(); });
  }
  if (options_.step_timeout_us != 0) {
    step->timeout =
        executor->PostAfter(options_.step_timeout_us, [this, step] { OnTimeout(step); });
  }
  if (step->ip.empty() && step->address.path.empty()) {
    step->lookup = environment_.names->Find(
        step->address.host,
        [this, step](const Network::LookupResult& found) { OnFound(step, found); });
    return;
  }
  step->connecting = environment_.network->Connect(
      {.address = {.host = step->ip, .port = step->address.port, .path = step->address.path},
       .context = ConnectingTo(step->address),
       .user_timeout_us = options_.user_timeout_us},
      [this, step](Network::ConnectResult result) { OnConnect(step, std::move(result)); });
}

void Dialer::OnFound(Step* step, const Network::LookupResult& found) {
  if (!found.ok()) return Fail(step, found.status().WithContext(ConnectingTo(step->address)));
  const size_t first = options_.rotation / options_.addresses.size();
  const size_t count = KEEL_MUTANT(kFirstAddressOnly81) ? 1 : found->size();
  const auto later_steps = planned_.begin();
  for (size_t i = 0; i < count; ++i) {
    Step& added = *planned_.emplace(later_steps);
    added.address = step->address;
    added.ip = (*found)[(first + i) % count];
  }
  EndStep(step);
  StartNextStep();
}

void Dialer::OnConnect(Step* step, Network::ConnectResult result) {
  was_refused_ = was_refused_ || result.is_refused;
  if (!result.stream.ok()) return Fail(step, result.stream.status());
  was_accepted_ = true;
  const Address& address = step->address;
  if (address.tls == Address::Tls::kOff) return Succeed(step, *std::move(result.stream));
  if (environment_.tls == nullptr) {
    return Fail(step, FailedPrecondition(ConnectingTo(address) + ": no TLS options are set"));
  }
  step->handshake = environment_.tls->Connect(
      environment_.executor, *std::move(result.stream), address.host, address.ToString(),
      [this, step](Result<std::unique_ptr<ByteStream>> opened) {
        if (opened.ok()) return Succeed(step, *std::move(opened));
        Fail(step, opened.status().WithContext(ConnectingTo(step->address)));
      });
}

void Dialer::OnTimeout(Step* step) {
  std::string why = "timed out";
  if (step->lookup != nullptr) {
    why = "the name \"" + step->address.host +
          "\" does not resolve in time: check its spelling, and DNS";
  } else if (step->handshake != nullptr) {
    why = "the TLS handshake timed out";
  } else if (step->ip != step->address.host) {
    why += " at " + step->ip;
  }
  Fail(step, Unavailable(ConnectingTo(step->address) + ": " + why));
}

void Dialer::Fail(Step* step, const Status& why) {
  errors_.emplace(why.message(), why);
  EndStep(step);
  StartNextStep();
}

void Dialer::EndStep(Step* step) {
  environment_.executor->Cancel(step->timeout);
  running_.remove_if([step](const Step& other) { return &other == step; });
}

void Dialer::EndAllSteps() {
  environment_.executor->Cancel(std::exchange(stagger_, {}));
  while (!running_.empty()) EndStep(&running_.front());
}

void Dialer::Succeed(Step* step, std::unique_ptr<ByteStream> stream) {
  const bool has_tls = step->address.tls != Address::Tls::kOff;
  EndAllSteps();
  done_({.stream = std::move(stream), .has_tls = has_tls});
}

// An error that another attempt will not mend, such as a wrong certificate, decides the code and
// the kind.
void Dialer::GiveUp() {
  std::string messages;
  Status worst = Unavailable("");
  for (const auto& [message, error] : errors_) {
    messages += (messages.empty() ? "" : "; ") + message;
    if (ErrorKindOf(error) != ErrorKind::kUnavailable) worst = error;
  }
  done_({.stream = worst.WithMessage(std::move(messages)),
         .is_refused = was_refused_ && !was_accepted_});
}

}  // namespace keel::net
