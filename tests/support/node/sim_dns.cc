#include "tests/support/node/sim_dns.h"

#include <utility>

namespace keel::node_test {

namespace {

constexpr uint64_t kDnsRoundTripUs = 300;
constexpr uint64_t kDnsRetryUs = 2'000'000;
constexpr uint32_t kDnsTriesMax = 5;

}  // namespace

std::vector<std::string> SimDns::UrlsOf(NodeId id) {
  const std::string name = "member-" + std::to_string(id.value());
  names_[name] = id;
  std::vector<std::string> urls;
  if (flaws_.has_silent_first_url) urls.push_back("http://old-" + name + ":2380");
  urls.push_back("http://" + name + ":2380");
  return urls;
}

void SimDns::LookUp(NodeId client, Executor* executor, const std::string& name,
                    OnceCallback<net::Network::LookupResult> done) {
  Query query{.client = client, .executor = executor, .name = name, .done = std::move(done)};
  executor->PostAfter(kDnsRoundTripUs + delay_us_,
                      [this, sent = std::move(query)]() mutable { Try(std::move(sent)); });
}

void SimDns::Try(Query query) {
  const auto found = names_.find(query.name);
  if (is_silent_ || found == names_.end()) {
    if (++query.tries > kDnsTriesMax) return query.done(Unavailable("DNS does not answer"));
    Executor* const executor = query.executor;
    executor->PostAfter(kDnsRetryUs,
                        [this, sent = std::move(query)]() mutable { Try(std::move(sent)); });
    return;
  }
  const std::string ip = tcp_->AddressOf(found->second);
  const bool is_repeated = std::exchange(answered_[query.client][query.name], ip) == ip;
  if (is_repeated && flaws_.answers_only_once) return query.done(Unavailable("DNS fails"));
  std::vector<std::string> addresses;
  if (flaws_.has_dead_first_address) addresses.emplace_back("fd00::1");
  addresses.push_back(ip);
  query.done(std::move(addresses));
}

}  // namespace keel::node_test
