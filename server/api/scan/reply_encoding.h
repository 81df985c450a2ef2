// Encodes the most frequent replies straight into the bytes that Protobuf would produce, which
// takes a fraction of the time of building its objects. Any thread may call these functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "api/etcdserverpb/header.pb.h"
#include "base/payload.h"
#include "kv/command/types.h"
#include "kv/read/range_reader.h"

namespace keel::server_api {

// Returns the size of the entry as a field of a RangeResponse.
[[nodiscard]] size_t KeyValueFieldBytes(const kv::RangeReader::Entry& entry);
// Writes that field and returns its end. `value` has entry.value_bytes bytes.
char* PutKeyValueField(char* at, const kv::RangeReader::Entry& entry, std::string_view value);

// Returns a RangeResponse.
[[nodiscard]] Payload EncodeRange(const etcdserverpb::ResponseHeader& header,
                                  const kv::RangeResult& result);
// Returns a RangeStreamResponse whose range_response consists of these encoded fields.
[[nodiscard]] Payload StreamMessageOf(std::string_view head, std::string_view rest);

}  // namespace keel::server_api
