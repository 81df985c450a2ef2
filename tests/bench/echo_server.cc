// A gRPC echo directly on libnghttp2 and epoll, with one thread and none of Keel's code. It is the
// yardstick in compare.py: the rate of a server that does nothing but speak HTTP/2.
//
//   echo-server PORT
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <unordered_map>

namespace {

nghttp2_nv MakeHeader(std::string_view name, std::string_view value) {
  const auto bytes = [](std::string_view text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(),
          NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

class Connection {
 public:
  explicit Connection(int socket) : socket_(socket) {
    nghttp2_session_callbacks* callbacks = nullptr;
    nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, OnData);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, OnFrame);
    nghttp2_session_server_new(&session_, callbacks, this);
    nghttp2_session_callbacks_del(callbacks);
    const nghttp2_settings_entry streams{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1024};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, &streams, 1);
  }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection() {
    nghttp2_session_del(session_);
    ::close(socket_);
  }

  // Reads once, and sends all replies with one blocking write. Returns false at the end.
  bool Serve() {
    static std::array<uint8_t, 1 << 16> input;
    const ssize_t received = ::recv(socket_, input.data(), input.size(), 0);
    if (received <= 0) return false;
    if (nghttp2_session_mem_recv(session_, input.data(), static_cast<size_t>(received)) < 0) {
      return false;
    }
    output_.clear();
    const uint8_t* frame = nullptr;
    for (ssize_t size = 0; (size = nghttp2_session_mem_send(session_, &frame)) > 0;) {
      output_.append(reinterpret_cast<const char*>(frame), static_cast<size_t>(size));
    }
    return output_.empty() || ::send(socket_, output_.data(), output_.size(), MSG_NOSIGNAL) > 0;
  }

 private:
  static int OnData(nghttp2_session* /*session*/, uint8_t /*flags*/, int32_t stream,
                    const uint8_t* data, size_t size, void* self) {
    std::string& body = static_cast<Connection*>(self)->bodies_[stream];
    body.append(reinterpret_cast<const char*>(data), size);
    return 0;
  }

  static int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* /*self*/) {
    if (frame->hd.type != NGHTTP2_DATA || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
      return 0;
    const std::array headers = {MakeHeader(":status", "200"),
                                MakeHeader("content-type", "application/grpc")};
    const nghttp2_data_provider body{.source = {}, .read_callback = ReadBody};
    return nghttp2_submit_response(session, frame->hd.stream_id, headers.data(), headers.size(),
                                   &body);
  }

  static ssize_t ReadBody(nghttp2_session* session, int32_t stream, uint8_t* buffer, size_t room,
                          uint32_t* flags, nghttp2_data_source* /*source*/, void* self) {
    auto& bodies = static_cast<Connection*>(self)->bodies_;
    std::string& body = bodies[stream];
    const size_t size = body.copy(reinterpret_cast<char*>(buffer), room);
    if (body.erase(0, size).empty()) {
      bodies.erase(stream);
      *flags = NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
      const nghttp2_nv status = MakeHeader("grpc-status", "0");
      nghttp2_submit_trailer(session, stream, &status, 1);
    }
    return static_cast<ssize_t>(size);
  }

  const int socket_;
  nghttp2_session* session_ = nullptr;
  std::unordered_map<int32_t, std::string> bodies_;
  std::string output_;
};

// Returns -1 after an error. Accepted sockets inherit TCP_NODELAY.
int Listen(uint16_t port) {
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  const int on = 1;
  ::setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  ::setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (::bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof(address)) != 0) return -1;
  return ::listen(listener, SOMAXCONN) == 0 ? listener : -1;
}

[[noreturn]] void ServeForever(int listener) {
  const int poller = ::epoll_create1(0);
  const auto watch = [poller](int socket) {
    epoll_event event{.events = EPOLLIN, .data = {.fd = socket}};
    ::epoll_ctl(poller, EPOLL_CTL_ADD, socket, &event);
  };
  watch(listener);
  std::unordered_map<int, Connection> connections;
  std::array<epoll_event, 256> events{};
  for (;;) {
    const int count = ::epoll_wait(poller, events.data(), events.size(), -1);
    for (int i = 0; i < count; ++i) {
      const int socket = events[static_cast<size_t>(i)].data.fd;
      if (socket != listener) {
        if (!connections.at(socket).Serve()) connections.erase(socket);
      } else if (const int accepted = ::accept(listener, nullptr, nullptr); accepted >= 0) {
        connections.try_emplace(accepted, accepted);
        watch(accepted);
      }
    }
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    (void)std::fputs("usage: echo-server PORT\n", stderr);
    return 2;
  }
  const int listener = Listen(static_cast<uint16_t>(std::strtoul(argv[1], nullptr, 10)));
  if (listener >= 0) ServeForever(listener);
  std::perror("echo-server: cannot listen");
  return 1;
}
