#include "net/services/proto_call.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <cstdint>

namespace keel::net {

namespace {

// Counts the fields of an encoded message, nested ones included, but stops at `enough`. Malformed
// input is left to the parser. Fields in a group have no known type.
size_t CountFields(const google::protobuf::Descriptor& type,
                   google::protobuf::io::CodedInputStream* in, size_t enough) {
  using Wire = google::protobuf::internal::WireFormatLite;
  size_t count = 0;
  int open_groups = 0;
  for (uint32_t tag = in->ReadTag(); tag != 0 && ++count < enough; tag = in->ReadTag()) {
    const Wire::WireType wire_type = Wire::GetTagWireType(tag);
    const auto* field =
        open_groups > 0 ? nullptr : type.FindFieldByNumber(Wire::GetTagFieldNumber(tag));
    const bool has_parts = field != nullptr && wire_type == Wire::WIRETYPE_LENGTH_DELIMITED;
    if (wire_type == Wire::WIRETYPE_START_GROUP || wire_type == Wire::WIRETYPE_END_GROUP) {
      open_groups += wire_type == Wire::WIRETYPE_START_GROUP ? 1 : -1;
    } else if (has_parts && field->message_type() != nullptr) {
      if (!in->IncrementRecursionDepth()) break;
      const auto limit = in->ReadLengthAndPushLimit();
      count += CountFields(*field->message_type(), in, enough - count);
      if (!in->DecrementRecursionDepthAndPopLimit(limit)) break;
    } else {
      const int before = in->CurrentPosition();
      if (!Wire::SkipField(in, tag)) break;
      // Each byte of a packed field may be a number.
      if (has_parts && field->is_packable()) count += in->CurrentPosition() - before;
    }
  }
  return count;
}

}  // namespace

bool HasFewerFields(const google::protobuf::Descriptor& type, std::string_view bytes,
                    size_t fields) {
  if (bytes.size() < fields) return true;
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  return CountFields(type, &in, fields) < fields;
}

}  // namespace keel::net
