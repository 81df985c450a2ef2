package keel.spring;

import java.util.Map;
import java.util.stream.Collectors;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySource;

/**
 * Shows the running version of an import to Spring. It is thread-safe.
 *
 * <p>A key with a JSON list or object appears only as its parts, because Spring's binder would
 * prefer the whole text and split it at its commas. The text is still there for those who want it:
 * for a String field through {@link #withJsonAsText}, and for {@code @Value} through {@link
 * #newJsonView}.
 */
final class KeelPropertySource extends EnumerablePropertySource<KeelImport> {
  // The name of the String field that this thread is binding. The binder passes no type to sources.
  private static final ThreadLocal<ConfigurationPropertyName> TEXT_FIELD = new ThreadLocal<>();

  private final SettingReads reads;
  private volatile PropertySet properties;

  KeelPropertySource(String name, KeelImport owner, PropertySet properties, SettingReads reads) {
    super(name, owner);
    this.reads = reads;
    this.properties = properties;
  }

  PropertySet get() {
    return properties;
  }

  void set(PropertySet next) {
    properties = next;
  }

  @Override
  public String[] getPropertyNames() {
    return properties.values().keySet().toArray(String[]::new);
  }

  @Override
  public boolean containsProperty(String name) {
    return read(name).values().containsKey(name);
  }

  @Override
  public Object getProperty(String name) {
    PropertySet running = read(name);
    ConfigurationPropertyName field = TEXT_FIELD.get();
    String json = field != null && field.toString().equals(name) ? running.json().get(field) : null;
    return json != null ? json : running.values().get(name);
  }

  /** Returns a source of the JSON texts that the binder does not see, because it ignores stubs. */
  PropertySource<?> newJsonView() {
    return new StubPropertySource(getName() + " (JSON)") {
      @Override
      public String getProperty(String name) {
        Map<ConfigurationPropertyName, String> texts = properties.json();
        String json = texts.isEmpty() ? null : texts.get(PropertySet.relax(name));
        return json == null ? null : joinIfPlainList(json);
      }
    };
  }

  /** Returns a handler with which a String field gets JSON as it is written. */
  static BindHandler withJsonAsText(BindHandler parent) {
    return new AbstractBindHandler(parent) {
      @Override
      public <T> Bindable<T> onStart(
          ConfigurationPropertyName name, Bindable<T> target, BindContext context) {
        Bindable<T> result = super.onStart(name, target, context);
        if (result != null && target.getType().resolve() == String.class) {
          TEXT_FIELD.set(name);
        }
        return result;
      }

      @Override
      public Object onFailure(
          ConfigurationPropertyName name, Bindable<?> target, BindContext context, Exception error)
          throws Exception {
        TEXT_FIELD.remove();
        return super.onFailure(name, target, context, error);
      }

      @Override
      public void onFinish(
          ConfigurationPropertyName name, Bindable<?> target, BindContext context, Object result)
          throws Exception {
        TEXT_FIELD.remove();
        super.onFinish(name, target, context, result);
      }
    };
  }

  private PropertySet read(String name) {
    PropertySet running = properties;
    reads.record(name, running);
    return running;
  }

  // For @Value, a list is text with commas.
  private static String joinIfPlainList(String json) {
    Map<String, Object> parts = Layers.spread("", json);
    boolean isPlainList =
        json.stripLeading().startsWith("[")
            && parts.keySet().stream().allMatch(name -> name.matches("(\\[\\d+])?"))
            && parts.values().stream().noneMatch(value -> value.toString().contains(","));
    return isPlainList
        ? parts.values().stream().map(Object::toString).collect(Collectors.joining(","))
        : json;
  }
}
