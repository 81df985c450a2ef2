#include "jepsen/network/packet_switch.h"

#include <fcntl.h>
#include <linux/if_tun.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <cerrno>
#include <cstring>
#include <utility>

#include "net/io/asio_io.h"
#include "net/io/asio_socket.h"

// This header must follow those of Asio, or it conflicts with the C library.
#include <linux/if.h>

namespace keel::jepsen {
namespace {

constexpr size_t kPacketBytesMax = 65536;
constexpr size_t kHeaderBytes = 20;
constexpr size_t kDestinationAt = 16;
constexpr int kVersionShift = 4;
constexpr int kVersion = 4;

}  // namespace

Result<int> OpenTun(const std::string& name) {
  const int device = ::open("/dev/net/tun", O_RDWR | O_CLOEXEC);
  if (device < 0 && (errno == EACCES || errno == EPERM)) {
    return PermissionDenied(
        "this user may not open /dev/net/tun: run as root, or run chmod 666 /dev/net/tun");
  }
  if (device < 0) return ErrnoStatus(errno, "cannot open /dev/net/tun (try modprobe tun)");
  ifreq request{};
  request.ifr_flags = IFF_TUN | IFF_NO_PI;
  std::strncpy(request.ifr_name, name.c_str(), IFNAMSIZ - 1);
  if (::ioctl(device, TUNSETIFF, &request) != 0) {
    const int error = errno;
    ::close(device);
    return ErrnoStatus(error, "cannot create a TUN device");
  }
  return device;
}

uint32_t DestinationOf(std::string_view packet) {
  if (packet.size() < kHeaderBytes) return 0;
  if (static_cast<unsigned char>(packet[0]) >> kVersionShift != kVersion) return 0;
  uint32_t address = 0;
  for (size_t i = 0; i < sizeof(address); i++) {
    address = address << 8 | static_cast<unsigned char>(packet[kDestinationAt + i]);
  }
  return address;
}

struct PacketSwitch::Device {
  boost::asio::posix::stream_descriptor descriptor;
  uint32_t address = 0;
  std::string buffer = std::string(kPacketBytesMax, '\0');
};

PacketSwitch::PacketSwitch(size_t end_count, uint64_t seed)
    : links_(end_count - 1), aliases_(end_count), prng_(seed), under_way_(end_count * end_count) {}

Result<std::unique_ptr<PacketSwitch>> PacketSwitch::Start(const std::vector<End>& ends,
                                                          uint64_t seed) {
  std::unique_ptr<PacketSwitch> made(new PacketSwitch(ends.size(), seed));
  net::EventLoop* const loop = made->thread_.loop();
  net::AsioError error;
  for (const End& end : ends) {
    boost::asio::posix::stream_descriptor descriptor(loop->io().context);
    if (!error) descriptor.assign(end.descriptor, error);
    if (!descriptor.is_open()) ::close(end.descriptor);
    if (!error) descriptor.non_blocking(true, error);
    made->devices_.push_back({.descriptor = std::move(descriptor), .address = end.address});
  }
  if (error) return ErrnoStatus(error.value(), "cannot start the packet switch");
  for (size_t i = 0; i < ends.size(); i++) loop->Post([raw = made.get(), i] { raw->Receive(i); });
  return made;
}

PacketSwitch::~PacketSwitch() { thread_.Stop(); }

void PacketSwitch::Apply(const Links& links) {
  const MutexLock lock(&mutex_);
  links_ = links;
}

LinkCounters PacketSwitch::Counters() const {
  const MutexLock lock(&mutex_);
  return counters_;
}

void PacketSwitch::SetAlias(size_t end, uint32_t address) {
  const MutexLock lock(&mutex_);
  aliases_[end] = address;
}

void PacketSwitch::ForgetConnections(size_t node) {
  const MutexLock lock(&mutex_);
  firewall_.Forget(node);
}

uint64_t PacketSwitch::CountForgottenPackets() const {
  const MutexLock lock(&mutex_);
  return firewall_.dropped_count();
}

std::optional<size_t> PacketSwitch::Route(size_t from, std::string_view packet) {
  const uint32_t address = DestinationOf(packet);
  const size_t clients = devices_.size() - 1;
  for (size_t to = 0; to < devices_.size() && address != 0; to++) {
    if (address != devices_[to].address && address != aliases_[to]) continue;
    const bool is_between_nodes = from != clients && to != clients;
    if (!is_between_nodes || firewall_.Admit({.from = from, .to = to}, packet)) return to;
  }
  return std::nullopt;
}

// Each read takes one packet, so the ends take turns.
void PacketSwitch::Receive(size_t from) {
  const auto on_packet = [this, from](const net::AsioError& error, size_t bytes) {
    if (error) return;  // the device is gone
    Forward(from, devices_[from].buffer.substr(0, bytes));
    WriteDue();
    Receive(from);
  };
  devices_[from].descriptor.async_read_some(boost::asio::buffer(devices_[from].buffer), on_packet);
}

void PacketSwitch::Forward(size_t from, const std::string& packet) {
  const MutexLock lock(&mutex_);
  const std::optional<size_t> to = Route(from, packet);
  if (!to) return;
  PacketLink& link = under_way_[from * devices_.size() + *to];
  link.Take(packet, {.now_us = thread_.clock().MonotonicUs(),
                     .state = &links_.At({.from = from, .to = *to}),
                     .prng = &prng_,
                     .counters = &counters_});
}

void PacketSwitch::WriteDue() {
  const uint64_t now_us = thread_.clock().MonotonicUs();
  std::optional<uint64_t> next_us;
  for (size_t i = 0; i < under_way_.size(); i++) {
    while (const auto packet = under_way_[i].Leave(now_us)) {
      net::AsioError ignored;  // a device with a full queue loses the packet, as a real one does
      devices_[i % devices_.size()].descriptor.write_some(boost::asio::buffer(*packet), ignored);
    }
    const std::optional<uint64_t> due_us = under_way_[i].NextUs();
    if (due_us && (!next_us || *due_us < *next_us)) next_us = due_us;
  }
  thread_.loop()->Cancel(timer_);
  if (!next_us) return;
  // The writes have taken time.
  const uint64_t left_us = *next_us - std::min(*next_us, thread_.clock().MonotonicUs());
  timer_ = thread_.loop()->PostAfter(left_us, [this] { WriteDue(); });
}

}  // namespace keel::jepsen
