package keel.spring;

import java.util.List;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.cloud.context.refresh.ContextRefresher;

/**
 * Adds the keys of an import to the environment of a starting application. Only Spring calls it.
 */
public final class KeelLoader implements ConfigDataLoader<KeelResource> {
  // Spring creates a loader for each start.
  private boolean isOutageKnown;

  @Override
  public ConfigData load(ConfigDataLoaderContext context, KeelResource resource) {
    if (isRefresh()) {
      return ConfigData.EMPTY;
    }
    KeelImport previewed = KeelImport.preview(resource, isOutageKnown);
    isOutageKnown = previewed.hasFoundOutage();
    KeelPropertySource source = previewed.source;
    return new ConfigData(
        List.of(source.newJsonView(), source),
        ConfigData.Option.IGNORE_IMPORTS,
        ConfigData.Option.IGNORE_PROFILES);
  }

  /**
   * The endpoint /actuator/refresh loads all imports again, and would replace the live properties
   * with unchecked ones. It tells the loaders nothing of itself, so only the stack shows it.
   */
  private static boolean isRefresh() {
    return StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE)
        .walk(frames -> frames.anyMatch(f -> f.getDeclaringClass() == ContextRefresher.class));
  }
}
