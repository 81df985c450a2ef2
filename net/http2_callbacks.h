// Translates nghttp2's callbacks to Http2Session. Only this file and http2_session.cc use nghttp2's
// sessions.
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstddef>
#include <vector>

#include "net/http2_session.h"

namespace keel::net {

// A list of fields in the form that nghttp2 takes. It refers to their text, which nghttp2 copies.
class Http2Fields {
 public:
  // `fields` is a Metadata or a span of Metadata::Field.
  template <class Fields>
  explicit Http2Fields(const Fields& fields) : size_(fields.size()) {
    if (size_ > few_.size()) many_.resize(size_);
    nghttp2_nv* const to = many_.empty() ? few_.data() : many_.data();
    for (size_t i = 0; i < size_; ++i) to[i] = Convert(fields[i]);
  }

  [[nodiscard]] const nghttp2_nv* data() const {
    return many_.empty() ? few_.data() : many_.data();
  }
  [[nodiscard]] size_t size() const { return size_; }

 private:
  [[nodiscard]] static nghttp2_nv Convert(Metadata::Field field);

  const size_t size_;
  // The headers and trailers of an ordinary response need no allocation.
  std::array<nghttp2_nv, 4> few_{};
  std::vector<nghttp2_nv> many_;
};

struct Http2Callbacks {
  // Creates a session whose callbacks go to `self`.
  [[nodiscard]] static nghttp2_session* MakeSession(Http2Session* self,
                                                    const Http2Options& options);

  // Returns the callback with which nghttp2 reads a stream's queue when it can send data.
  [[nodiscard]] static nghttp2_data_provider DataProvider();

 private:
  static Http2Session* Self(void* user_data) { return static_cast<Http2Session*>(user_data); }

  static int OnBeginHeaders(nghttp2_session*, const nghttp2_frame* frame, void* user_data);
  static int OnHeader(nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                      size_t name_bytes, const uint8_t* value, size_t value_bytes, uint8_t flags,
                      void* user_data);
  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* user_data);
  static int OnBeginFrame(nghttp2_session*, const nghttp2_frame_hd* head, void* user_data);
  static int OnInvalidFrame(nghttp2_session*, const nghttp2_frame* frame, int error,
                            void* user_data);
  static int OnDataChunk(nghttp2_session*, uint8_t flags, int32_t stream, const uint8_t* data,
                         size_t bytes, void* user_data);
  static int OnStreamClose(nghttp2_session*, int32_t stream, uint32_t error, void* user_data);
  static int OnFrameSent(nghttp2_session*, const nghttp2_frame* frame, void* user_data);
  static ssize_t ReadQueue(nghttp2_session*, int32_t stream, uint8_t* buffer, size_t bytes_max,
                           uint32_t* flags, nghttp2_data_source*, void* user_data);
  static int SendData(nghttp2_session*, nghttp2_frame* frame, const uint8_t* head, size_t bytes,
                      nghttp2_data_source*, void* user_data);
  static void OnHeadersFrame(Http2Session* self, const nghttp2_frame& frame);
  static void OnEndOf(Http2Session* self, StreamId id);
};

}  // namespace keel::net
