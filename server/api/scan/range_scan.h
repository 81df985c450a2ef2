// The scan of KV.Range and KV.RangeStream. It encodes keys from the index straight into the bytes
// that Protobuf would produce, and sends them as it reads them.
//
// gRPC puts the size of a message before the message. So when a reply of Range outgrows its buffer,
// the scan measures the rest in the index, which has the sizes of the values, and then reads that
// rest again from the same view.
#pragma once

#include <cstdint>
#include <memory>

#include "server/api/call/context.h"
#include "server/api/scan/scan.h"

namespace keel::server_api {

enum class RangeFormat : uint8_t {
  kWhole,   // a RangeResponse in one piece, with at most request.bytes_max of keys and values
  kParts,   // a RangeResponse, in parts if it is large
  kStream,  // RangeStreamResponses; as in etcd, only the last has the header, `more` and `count`
};

// The ScanQueue keeps `context` alive while the scan works.
[[nodiscard]] std::unique_ptr<Scan> MakeRangeScan(ApiContext* context, kv::RangeRequest request,
                                                  kv::Origin origin, RangeFormat format);

}  // namespace keel::server_api
