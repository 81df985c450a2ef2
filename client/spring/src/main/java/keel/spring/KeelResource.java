package keel.spring;

import java.util.List;
import org.springframework.boot.context.config.ConfigDataResource;

/** One prefix that the application imports. Spring loads equal resources once. */
public final class KeelResource extends ConfigDataResource {
  final String prefix;
  final boolean mayBeMissing;
  final List<String> profiles;
  final KeelSettings settings;

  KeelResource(String prefix, boolean mayBeMissing, List<String> profiles, KeelSettings settings) {
    super(mayBeMissing);
    this.prefix = prefix;
    this.mayBeMissing = mayBeMissing;
    this.profiles = List.copyOf(profiles);
    this.settings = settings;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof KeelResource resource && prefix.equals(resource.prefix);
  }

  @Override
  public int hashCode() {
    return prefix.hashCode();
  }

  @Override
  public String toString() {
    return KeelLocationResolver.SCHEME + prefix;
  }
}
