// Serves the test service, health and reflection on 127.0.0.1, for clients in other languages and
// for load tests.
//
//   net_test_server [port [certificate key]]
//
// With a certificate and its key it speaks TLS. It prints its port on a line of its own. When its
// standard input ends, it drains and exits.
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <thread>

#include "net/io/system_clock.h"
#include "net/services/health_service.h"
#include "net/services/reflection_service.h"
#include "net/transport/server.h"
#include "tests/unit/net/test_service.h"

int main(int argc, char** argv) {
  using namespace keel;
  using namespace keel::net;
  const SystemClock clock;
  EventLoop executor(&clock);
  TestServiceLog log;
  MethodTable methods;
  HttpTable pages;
  AddTestService(&methods, &log);
  AddTestPages(&pages);
  HealthService health;
  health.SetServing(true);
  health.AddTo(&methods);
  AddReflection(&methods);
  ServerOptions options;
  if (argc > 1) options.address.port = static_cast<uint16_t>(std::atoi(argv[1]));
  std::unique_ptr<tls::ContextSource> contexts;
  if (argc > 3) {
    auto opened = tls::ContextSource::Open(
        {.certificate_file = argv[2], .key_file = argv[3], .protocols = {"h2", "http/1.1"}},
        nullptr);
    if (!opened.ok()) {
      std::fprintf(stderr, "%s\n", opened.status().ToString().c_str());
      return 1;
    }
    contexts = *std::move(opened);
    options.address.tls = Address::Tls::kOn;
    options.tls.contexts = contexts.get();
  }
  auto server = Server::Start(&executor, std::move(options), {&methods, &pages});
  if (!server.ok()) {
    std::fprintf(stderr, "%s\n", server.status().ToString().c_str());
    return 1;
  }
  std::printf("%u\n", static_cast<unsigned>((*server)->address().port));
  std::fflush(stdout);
  std::jthread watcher([&] {
    while (std::getchar() != EOF) {
    }
    executor.Post([&] { (*server)->Drain(2'000'000, [&] { executor.Stop(); }); });
  });
  executor.Run();
  return 0;
}
