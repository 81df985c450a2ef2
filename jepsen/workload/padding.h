// Pads the values that a workload writes, and verifies and removes the padding of those it reads.
//
// A padded value is the workload's text, a zero byte and random bytes. The key and the text
// determine its size and every byte, so a reader needs no state to verify it, and a transaction can
// compare values. Each workload owns one Padding and uses it on the executor of the network.
#pragma once

#include <cstdint>
#include <string>

#include "api/etcdserverpb/kv.pb.h"

namespace keel::jepsen {

struct ValueSizes {
  uint64_t bytes_min = 0;
  uint64_t bytes_max = 0;  // 0 switches the padding off
};

class Padding {
 public:
  explicit Padding(ValueSizes sizes) : sizes_(sizes) {}

  void Add(etcdserverpb::PutRequest* put) const;
  void Add(etcdserverpb::TxnRequest* txn) const;
  void Remove(mvccpb::KeyValue* kv);
  void Remove(etcdserverpb::RangeResponse* range);
  void Remove(etcdserverpb::TxnResponse* txn);
  // The other messages of the workloads have no values.
  void Add(google::protobuf::Message* /*request*/) const {}
  void Remove(google::protobuf::Message* /*reply*/) {}

  [[nodiscard]] bool is_on() const { return sizes_.bytes_max > 0; }
  // Describes the first value that had a wrong byte; empty if there was none.
  [[nodiscard]] const std::string& first_error() const { return first_error_; }

 private:
  template <class Message>
  void PadValue(Message* message) const;

  const ValueSizes sizes_;
  std::string first_error_;
};

}  // namespace keel::jepsen
