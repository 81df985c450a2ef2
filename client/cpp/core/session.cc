#include "client/cpp/core/session.h"

#include <unistd.h>

#include "base/check.h"

namespace keel {

void Session::OnOpened(uint64_t id) {
  state_ = State::kOpen;
  id_ = id;
  last_ = 0;
}

void Session::OnGone(uint64_t id) {
  if (state_ == State::kOpen && id == id_) state_ = State::kNone;
}

bool Session::HasRoom() const { return last_ - Acknowledged(id_) < window_; }

Session::Number Session::Take() {
  KEEL_CHECK(state_ == State::kOpen && HasRoom());
  Number number{.session = id_, .sequence = ++last_};
  // A clone of this process would repeat the numbers of any generator in its memory.
  const int failed = getentropy(&number.nonce, sizeof(number.nonce));
  KEEL_CHECK(failed == 0) << "the operating system provides no random numbers";
  open_[{id_, last_}] = 0;
  return number;
}

uint64_t Session::ReleaseSequence(Number number) {
  open_.erase({number.session, number.sequence});
  const auto oldest = open_.lower_bound({number.session, 0});
  return oldest == open_.end() ? 0 : std::exchange(oldest->second, 0);
}

bool Session::AwaitOldest(Number number, uint64_t call) {
  if (number.sequence == Acknowledged(number.session) + 1) return false;
  open_[{number.session, number.sequence}] = call;
  return true;
}

uint64_t Session::Acknowledged(uint64_t session) const {
  const auto oldest = open_.lower_bound({session, 0});
  if (oldest == open_.end() || oldest->first.first != session) return last_;
  return oldest->first.second - 1;
}

}  // namespace keel
