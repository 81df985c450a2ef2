// Sends Keel's own transactions, which the tests write in Protobuf's text format.
#pragma once

#include <google/protobuf/text_format.h>

#include <cstddef>
#include <string>

#include "api/keel/kv.pb.h"
#include "base/check.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {

inline const std::string kKeelTxn = "/keel.api.KV/Txn";

inline api::TxnRequest ParseTxn(const std::string& text) {
  api::TxnRequest request;
  KEEL_CHECK(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
  return request;
}

inline Answered<api::TxnResponse> CallTxn(ApiCluster* cluster, const std::string& text,
                                          const net::Metadata& metadata = {}, size_t at = 0) {
  return cluster->Call<api::TxnResponse>(kKeelTxn, ParseTxn(text), at, metadata);
}

// Each of these returns the text of one operation in the branch `success`.
inline std::string AddText(const std::string& key, const std::string& fields) {
  return "success { request_add { key: '" + key + "' " + fields + " } } ";
}
inline std::string PutText(const std::string& key, const std::string& fields = "") {
  return "success { request_put { key: '" + key + "' " + fields + " } } ";
}

}  // namespace keel::api_test
