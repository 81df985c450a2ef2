package keel.spring;

import java.util.HashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;

/**
 * The properties of one version, for the active profiles. Nobody changes its maps.
 *
 * @param values the properties; a JSON list or object is spread over several, as in a YAML file
 * @param json the whole text of each JSON list or object
 */
record PropertySet(Map<String, Object> values, Map<ConfigurationPropertyName, String> json) {
  static final PropertySet EMPTY = new PropertySet(Map.of(), Map.of());

  /** Returns the name in the form in which max-size and maxSize are equal. */
  static ConfigurationPropertyName relax(String name) {
    return ConfigurationPropertyName.adapt(name, '.');
  }

  /** Returns the names that the other set adds, removes or changes. */
  Set<String> findChanges(PropertySet other) {
    Set<String> names = new HashSet<>(values.keySet());
    names.addAll(other.values.keySet());
    names.removeIf(name -> Objects.deepEquals(values.get(name), other.values.get(name)));
    Set<ConfigurationPropertyName> texts = new HashSet<>(json.keySet());
    texts.addAll(other.json.keySet());
    texts.removeIf(name -> Objects.equals(json.get(name), other.json.get(name)));
    texts.forEach(name -> names.add(name.toString()));
    return names;
  }

  /**
   * Returns a text that is equal for two sets if their web servers listen at the same addresses.
   */
  String describeAddress() {
    var settings = new TreeMap<>(values);
    settings.keySet().removeIf(name -> !name.matches("(management\\.)?server\\.(address|port)"));
    return settings.toString();
  }

  boolean hasKeysUnder(ConfigurationPropertyName prefix) {
    return values.keySet().stream().anyMatch(name -> prefix.isAncestorOf(relax(name)));
  }

  /** Leaves out the values, which may be secret. */
  @Override
  public String toString() {
    return values.size() + " properties";
  }
}
