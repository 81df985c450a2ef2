package keel.spring;

import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.context.config.ConfigDataLocation;
import org.springframework.boot.context.config.ConfigDataLocationResolver;
import org.springframework.boot.context.config.ConfigDataLocationResolverContext;
import org.springframework.boot.context.config.Profiles;

/** Understands {@code keel:PREFIX} in {@code spring.config.import}. Only Spring calls it. */
public final class KeelLocationResolver implements ConfigDataLocationResolver<KeelResource> {
  static final String SCHEME = "keel:";

  @Override
  public boolean isResolvable(
      ConfigDataLocationResolverContext context, ConfigDataLocation location) {
    return location.hasPrefix(SCHEME);
  }

  /** Returns nothing, because Spring does not know the active profiles yet. */
  @Override
  public List<KeelResource> resolve(
      ConfigDataLocationResolverContext context, ConfigDataLocation location) {
    return List.of();
  }

  @Override
  public List<KeelResource> resolveProfileSpecific(
      ConfigDataLocationResolverContext context, ConfigDataLocation location, Profiles profiles) {
    KeelSettings settings = KeelSettings.bind(context.getBinder());
    List<KeelResource> resources = new ArrayList<>();
    for (ConfigDataLocation part : location.split()) {
      String prefix = part.getNonPrefixedValue(SCHEME).strip();
      if (prefix.isEmpty()) {
        prefix = context.getBinder().bind("spring.application.name", String.class).orElse("");
      }
      if (prefix.isEmpty() || prefix.startsWith("//") || !part.hasPrefix(SCHEME)) {
        throw new IllegalArgumentException(
            "invalid import \"%s\": want a prefix, as in keel:config/shop/, and the address in keel.endpoints"
                .formatted(part));
      }
      resources.add(
          new KeelResource(
              prefix.endsWith("/") ? prefix : prefix + "/",
              location.isOptional() || part.isOptional(),
              profiles.getAccepted(),
              settings));
    }
    return resources;
  }
}
