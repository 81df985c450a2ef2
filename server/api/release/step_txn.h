// Builds the transaction of one step of a release, from the differences between configs.
//
// Plain values, which any thread may use.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "api/keel/releases.pb.h"
#include "kv/command/command.h"
#include "server/api/release/config_reader.h"

namespace keel::server_api {

using ConfigChanges = google::protobuf::RepeatedPtrField<api::ConfigChange>;

[[nodiscard]] ConfigChanges DiffConfigs(const releases::ConfigValues& before,
                                        const releases::ConfigValues& after);

class StepTxn {
 public:
  explicit StepTxn(Revision read_at) : read_at_(read_at) {}

  void Require(kv::Compare compare);
  void RequireCount(const kv::KeyRange& keys, size_t count);
  void RequireNoPutSince(const kv::KeyRange& keys, Revision first);
  // These two require that no key was put or deleted since it was read.
  void RequireUnchanged(const StoredConfig& config);
  void RequireUnchanged(const kv::KeyValue& kv);

  void Put(std::string key, std::string value);
  void Delete(kv::KeyRange keys);
  void Change(const std::string& prefix, const ConfigChanges& changes);
  void EndRelease(const std::string& prefix);

  [[nodiscard]] kv::TxnOp Take();

 private:
  const Revision read_at_;
  std::vector<kv::Compare> compares_;
  std::vector<kv::RequestOp> writes_;
};

}  // namespace keel::server_api
