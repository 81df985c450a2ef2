#include "server/api/call/context.h"

#include <algorithm>
#include <random>

namespace keel::server_api {

namespace {

uint64_t SeedOf(const ServiceOptions& options) {
  if (options.id_seed != 0) return options.id_seed;
  std::random_device device;
  return (uint64_t{device()} << 32) ^ device();
}

}  // namespace

ApiContext::ApiContext(const ServiceOptions& options, const Environment& environment)
    : options_(options),
      environment_(environment),
      client_thread_(std::make_shared<ClientThread>(
          environment.client_thread,
          options.memory.finished_replies_bytes / environment.client_threads)),
      prng_(SeedOf(options)) {}

etcdserverpb::ResponseHeader ApiContext::Header(Revision revision) const {
  etcdserverpb::ResponseHeader header;
  header.set_cluster_id(node().cluster_id());
  header.set_predecessor_id(node().predecessor_id());
  header.set_member_id(node().id().value());
  header.set_revision(static_cast<int64_t>(revision.value()));
  header.set_raft_term(node().term().value());
  return header;
}

RequestLimits ApiContext::limits(const kv::ReadView& now) const {
  const kv::Settings& settings = now.settings();
  return {.request_bytes_max =
              settings.NumberOr(kv::Setting::kMaxRequestBytes, options_.max_request_bytes),
          .key_bytes_max = settings.NumberOr(kv::Setting::kMaxKeyBytes, options_.max_key_bytes),
          .txn_ops_max = settings.NumberOr(kv::Setting::kMaxTxnOps, options_.max_txn_ops),
          .txn_read_bytes_max = settings.NumberOr(
              kv::Setting::kMaxTxnReadBytes,
              std::min(options_.max_txn_read_bytes, options_.memory.write_budget_bytes)),
          .may_grant_lease = now.lease_count() < settings.leases_max()};
}

uint64_t ApiContext::GenerateId() {
  uint64_t id = 0;
  while (id == 0) id = prng_.Next() >> 1;
  return id;
}

}  // namespace keel::server_api
