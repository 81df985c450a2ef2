#include "net/tls/handshake.h"

#include <utility>

namespace keel::net::tls {

Handshake::Handshake(Executor* executor, std::unique_ptr<Stream> stream, Done done)
    : executor_(executor), stream_(std::move(stream)), done_(std::move(done)) {
  stream_->SetOwner(this);
  Continue();
}

void Handshake::Continue() {
  const ByteStream::Outcome outcome = stream_->Handshake();
  if (outcome.kind == ByteStream::Outcome::Kind::kWouldBlock) return stream_->WaitReadable();
  stream_->SetOwner(nullptr);
  executor_->Post(
      alive_.Guard([this, reason = outcome.reason] { done_(reason, std::move(stream_)); }));
}

}  // namespace keel::net::tls
