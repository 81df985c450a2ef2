package keel.client;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import java.io.IOException;
import java.nio.charset.StandardCharsets;

/** Stores objects as JSON. A program that stores none never loads this class, or Jackson. */
record JsonCodec(ObjectMapper mapper) implements Codec {
  // Like libkeel, it sorts the fields and ignores unknown ones, which a newer program may write.
  static final Codec DEFAULT =
      new JsonCodec(
          JsonMapper.builder()
              .addModule(new JavaTimeModule())
              .enable(MapperFeature.SORT_PROPERTIES_ALPHABETICALLY)
              .disable(MapperFeature.SORT_CREATOR_PROPERTIES_FIRST)
              .enable(SerializationFeature.ORDER_MAP_ENTRIES_BY_KEYS)
              .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
              .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
              .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
              .build());

  @Override
  public byte[] encode(Object value) throws IOException {
    // Jackson's own writer of bytes would escape emoji, unlike the other clients.
    return mapper.writeValueAsString(value).getBytes(StandardCharsets.UTF_8);
  }

  @Override
  public <T> T decode(byte[] bytes, Class<T> type) throws IOException {
    return mapper.readValue(bytes, type);
  }
}
