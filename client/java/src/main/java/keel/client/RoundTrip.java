package keel.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.POJONode;
import java.io.IOException;
import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.math.BigDecimal;
import java.time.LocalDateTime;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.IntStream;

/**
 * Compares an object with the copy that was read from its JSON. It compares fields, because {@code
 * equals} is often missing, or looks only at an id. No error shows a value, which may be a secret.
 */
final class RoundTrip {
  private static final String CHANGED = " would read back with another value";
  private static final ClassValue<List<Field>> FIELDS =
      new ClassValue<>() {
        @Override
        protected List<Field> computeValue(Class<?> type) {
          var fields = new ArrayList<Field>();
          for (Class<?> each = type; !isOfJdk(each); each = each.getSuperclass()) {
            Arrays.stream(each.getDeclaredFields())
                .filter(
                    field -> (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0)
                .filter(field -> !field.isSynthetic() && field.trySetAccessible())
                .forEach(fields::add);
          }
          return fields;
        }
      };

  // The objects that are being compared; a child may refer back to its parent.
  private final Set<Object> open = Collections.newSetFromMap(new IdentityHashMap<>());

  private RoundTrip() {}

  static void check(Object value, Object copy) throws IOException {
    String change = new RoundTrip().findChange(value, copy);
    if (change != null) {
      throw new IOException(value.getClass().getSimpleName() + change);
    }
  }

  /** Reads back each item as its own class, because a collection does not know its items' type. */
  static void checkItems(Object value, ObjectMapper mapper) throws IOException {
    checkNoFieldsBesideItems(value);
    if (value instanceof Map<?, ?> map) {
      if (!map.keySet().stream().allMatch(String.class::isInstance)) {
        var keys = new HashMap<Object, Boolean>();
        map.keySet().forEach(key -> keys.put(key, true));
        Class<?> keyType = classOf(map.keySet().iterator().next());
        var type = mapper.getTypeFactory().constructMapType(Map.class, keyType, Boolean.class);
        check(keys, mapper.readValue(mapper.writeValueAsString(keys), type));
      }
      checkItems(new ArrayList<>(map.values()), mapper);
    } else if (value instanceof Collection<?> items) {
      for (Object item : items) {
        checkItems(item, mapper);
      }
    } else if (value != null && !(value instanceof String || value instanceof PendingNumber)) {
      check(value, mapper.readValue(mapper.writeValueAsString(value), classOf(value)));
    }
  }

  /** Refuses a class that adds fields to a complete collection, such as ArrayList. */
  private static void checkNoFieldsBesideItems(Object value) throws IOException {
    if (value instanceof Map || value instanceof Collection) {
      Class<?> type = value.getClass();
      Class<?> base = type.getSuperclass();
      boolean isComplete = base != Object.class && !Modifier.isAbstract(base.getModifiers());
      if (isComplete && isOfJdk(base) && !FIELDS.get(type).isEmpty()) {
        throw new IOException(type.getName() + " would keep its items, but lose its fields");
      }
    }
  }

  static Class<?> classOf(Object value) {
    return value instanceof Enum<?> constant ? constant.getDeclaringClass() : value.getClass();
  }

  private static boolean isOfJdk(Class<?> type) {
    return type.getName().startsWith("java.") || type.getClassLoader() == null;
  }

  /** Returns the path and the kind of the first change, or null. */
  private String findChange(Object original, Object readBack) throws IOException {
    // Cutting a time to microseconds is no change.
    Object value = JsonCodec.cutTime(original);
    Object copy = JsonCodec.cutTime(readBack);
    if (value instanceof Reference) {
      return null;
    }
    if (value instanceof JsonNode tree && copy instanceof JsonNode other) {
      return tree.equals((a, b) -> isSameLeaf(a, b) ? 0 : 1, other) ? null : CHANGED;
    }
    if (value == null || copy == null) {
      return value == copy || (copy instanceof JsonNode tree && tree.isNull()) ? null : CHANGED;
    }
    if (value instanceof Number number && copy instanceof Number other) {
      return isSameNumber(number, other) ? null : " is not finite, or would be rounded";
    }
    if (value instanceof LocalDateTime) {
      return " has no time zone, which other languages need: use Instant or OffsetDateTime";
    }
    if (value instanceof ZonedDateTime time && copy instanceof ZonedDateTime other) {
      return time.isEqual(other) ? null : CHANGED;
    }
    if (value instanceof Optional<?> optional && copy instanceof Optional<?> other) {
      return findChange(optional.orElse(null), other.orElse(null));
    }
    checkNoFieldsBesideItems(value);
    if (value instanceof Map<?, ?> map && copy instanceof Map<?, ?> other) {
      return findEntryChange(map, other);
    }
    if (value instanceof Collection<?> items && copy instanceof Collection<?> other) {
      return findItemChange(items, other);
    }
    Class<?> type = value.getClass();
    if (type != copy.getClass()) {
      return " would read back as %s, not %s".formatted(copy.getClass().getName(), type.getName());
    }
    if (value instanceof byte[] bytes) {
      return Arrays.equals(bytes, (byte[]) copy) ? null : CHANGED;
    }
    if (type.isArray()) {
      return findItemChange(listOf(value), listOf(copy));
    }
    if (isOfJdk(type) || value instanceof Enum) {
      // StringBuilder and AtomicBoolean have no equals, and a plain Object is only a lock.
      boolean isSame =
          type == Object.class || value.equals(copy) || value.toString().equals(copy.toString());
      return isSame ? null : CHANGED;
    }
    return findFieldChange(value, copy);
  }

  private static boolean isSameLeaf(JsonNode a, JsonNode b) {
    if (a instanceof POJONode node && node.getPojo() instanceof Reference) {
      return true;
    }
    return a.isNumber() && b.isNumber()
        ? isSameNumber(a.numberValue(), b.numberValue())
        : a.equals(b);
  }

  private static boolean isSameNumber(Number a, Number b) {
    if ((a instanceof Double || a instanceof Float) && !Double.isFinite(a.doubleValue())) {
      return false;
    }
    return a.equals(b) || new BigDecimal(a.toString()).compareTo(new BigDecimal(b.toString())) == 0;
  }

  private static List<Object> listOf(Object array) {
    return IntStream.range(0, Array.getLength(array)).mapToObj(i -> Array.get(array, i)).toList();
  }

  private String findEntryChange(Map<?, ?> map, Map<?, ?> copy) throws IOException {
    if (!copy.keySet().equals(map.keySet())) {
      return " would read back with other keys";
    }
    for (var entry : map.entrySet()) {
      String change = findChange(entry.getValue(), copy.get(entry.getKey()));
      if (change != null) {
        return "[" + entry.getKey() + "]" + change;
      }
    }
    return null;
  }

  private String findItemChange(Collection<?> items, Collection<?> copy) throws IOException {
    if (items.size() != copy.size()) {
      return CHANGED;
    }
    // A set may change the order. Items without equals rely on the LinkedHashSet of the mapper.
    var equalItems = new HashMap<Object, Object>();
    if (copy instanceof Set) {
      copy.forEach(item -> equalItems.put(item, item));
    }
    Iterator<?> others = copy.iterator();
    for (Object item : items) {
      String change = findChange(item, equalItems.getOrDefault(item, others.next()));
      if (change != null) {
        return "[]" + change;
      }
    }
    return null;
  }

  private String findFieldChange(Object value, Object copy) throws IOException {
    if (value == copy || !open.add(value)) {
      return null;
    }
    try {
      for (Field field : FIELDS.get(value.getClass())) {
        String change = findChange(field.get(value), field.get(copy));
        if (change != null) {
          return "." + field.getName() + change;
        }
      }
      return null;
    } catch (IllegalAccessException e) {
      throw new IOException(e);
    } finally {
      open.remove(value);
    }
  }
}
