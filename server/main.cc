#include "server/keeld.h"

// Options of jemalloc, which the environment variable MALLOC_CONF overrides. By default it keeps
// free memory for ten seconds, and an idle process keeps it forever.
// Most messages are allocated on one thread and freed on another, so the threads share one arena.
extern "C" {
const char* malloc_conf =
    "background_thread:true,max_background_threads:1,dirty_decay_ms:1000,narenas:1";
}

int main(int count, char** arguments) {
  return keel::server::Main(count, arguments, {.name = KEEL_VERSION});
}
