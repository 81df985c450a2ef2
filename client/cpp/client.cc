#include "keel/client.h"

#include "client/cpp/core/dispatcher.h"
#include "net/transport/grpc_wire.h"

namespace keel::client {

std::string_view Version() { return KEEL_VERSION; }

Client::Client(Options options) : core_(std::make_unique<Dispatcher>(std::move(options))) {}

Client::~Client() = default;

Status Client::status() const { return core_->status(); }

std::vector<Client::Endpoint> Client::Endpoints() const { return core_->Endpoints(); }

void Client::Run() { core_->executor().Run(); }

void Client::RunReady() { core_->executor().RunReady(); }

void Client::Stop() { core_->executor().Stop(); }

View::View(const Client* client, ViewOptions options)
    : core(client->core()),
      prefix(client->core()->options().prefix + options.prefix),
      timeout(options.timeout.value_or(core->options().timeout)),
      read(options.read.value_or(core->options().read)),
      target(std::move(options.target)) {
  if (!options.note.empty()) metadata.emplace_back("keel-note", net::PercentEncode(options.note));
}

void Operation::Cancel() const {
  if (instead != nullptr) return instead->CancelOperation();
  if (core != nullptr && number != 0) core->Cancel(number);
}

Status internal::CheckMayWait(const Dispatcher& core) {
  if (!core.IsCurrent()) return {};
  return FailedPrecondition(
      "a blocking operation was called on the client's I/O thread, where it would wait for "
      "itself: pass a completion token instead");
}

}  // namespace keel::client
