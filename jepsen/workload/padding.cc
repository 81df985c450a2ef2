#include "jepsen/workload/padding.h"

#include <algorithm>
#include <cstring>
#include <functional>

#include "base/prng.h"

namespace keel::jepsen {

template <class Message>
void Padding::PadValue(Message* message) const {
  if (!is_on()) return;
  std::string& value = *message->mutable_value();
  Prng prng(std::hash<std::string>()(message->key() + '\0' + value));
  const size_t begin = value.size() + 1;
  value.resize(std::max<size_t>(begin, prng.Between(sizes_.bytes_min, sizes_.bytes_max)));
  for (size_t at = begin; at < value.size(); at += sizeof(uint64_t)) {
    const uint64_t word = prng.Next();
    std::memcpy(&value[at], &word, std::min(sizeof(word), value.size() - at));
  }
}

void Padding::Add(etcdserverpb::PutRequest* put) const { PadValue(put); }

void Padding::Add(etcdserverpb::TxnRequest* txn) const {
  for (etcdserverpb::Compare& compare : *txn->mutable_compare()) {
    if (compare.target() == etcdserverpb::Compare::VALUE) PadValue(&compare);
  }
  for (auto* branch : {txn->mutable_success(), txn->mutable_failure()}) {
    for (etcdserverpb::RequestOp& operation : *branch) {
      if (operation.has_request_put()) Add(operation.mutable_request_put());
    }
  }
}

void Padding::Remove(mvccpb::KeyValue* kv) {
  if (!is_on()) return;
  const std::string found = std::move(*kv->mutable_value());
  kv->set_value(found.substr(0, found.find('\0')));
  mvccpb::KeyValue written = *kv;
  PadValue(&written);
  const std::string& wanted = written.value();
  if (found == wanted || !first_error_.empty()) return;
  const auto wrong = std::mismatch(found.begin(), found.end(), wanted.begin(), wanted.end()).first;
  first_error_ = "the value of " + kv->key() + " at revision " +
                 std::to_string(kv->mod_revision()) + " has " + std::to_string(found.size()) +
                 " bytes and is wrong at byte " + std::to_string(wrong - found.begin());
}

void Padding::Remove(etcdserverpb::RangeResponse* range) {
  for (mvccpb::KeyValue& kv : *range->mutable_kvs()) Remove(&kv);
}

void Padding::Remove(etcdserverpb::TxnResponse* txn) {
  for (etcdserverpb::ResponseOp& operation : *txn->mutable_responses()) {
    if (operation.has_response_range()) Remove(operation.mutable_response_range());
  }
}

}  // namespace keel::jepsen
