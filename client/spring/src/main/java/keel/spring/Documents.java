package keel.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.StringReader;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.env.PropertiesPropertySourceLoader;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.Profiles;
import org.springframework.core.env.PropertySource;
import org.springframework.core.io.ByteArrayResource;
import org.yaml.snakeyaml.LoaderOptions;
import org.yaml.snakeyaml.Yaml;
import org.yaml.snakeyaml.error.Mark;
import org.yaml.snakeyaml.error.MarkedYAMLException;
import org.yaml.snakeyaml.nodes.MappingNode;
import org.yaml.snakeyaml.nodes.Node;
import org.yaml.snakeyaml.nodes.Tag;

/** Reads a key such as application.yaml in the way in which Spring reads that file. */
final class Documents {
  private Documents() {}

  /** Returns the properties of each document in the text that applies to the active profiles. */
  static List<Map<String, Object>> read(String name, String text, List<String> profiles) {
    List<Map<String, Object>> documents = new ArrayList<>();
    for (PropertySource<?> source : parse(name, text)) {
      String[] wanted =
          new Binder(ConfigurationPropertySources.from(source))
              .bind("spring.config.activate.on-profile", String[].class)
              .orElse(new String[0]);
      if (wanted.length == 0 || Profiles.of(wanted).matches(profiles::contains)) {
        Map<String, Object> properties = new LinkedHashMap<>();
        for (String property : ((EnumerablePropertySource<?>) source).getPropertyNames()) {
          properties.put(property, source.getProperty(property));
        }
        // Spring gives this name to YAML that is only a list or a word.
        boolean isSuspect =
            properties.keySet().stream().anyMatch(each -> each.matches("document(\\[0].*)?"));
        if (isSuspect && !name.endsWith(".properties") && !hasOnlyMappings(text)) {
          throw new IllegalArgumentException(
              "the key \"" + name + "\" must have lines NAME: VALUE");
        }
        documents.add(properties);
      }
    }
    return documents;
  }

  private static List<PropertySource<?>> parse(String name, String text) {
    try {
      return name.endsWith(".properties")
          ? new PropertiesPropertySourceLoader().load(name, toResource(escape(text)))
          : new YamlPropertySourceLoader().load(name, toResource(text));
    } catch (IOException | RuntimeException e) {
      // The parser's message quotes the document, which may have secrets.
      Mark at = e instanceof MarkedYAMLException marked ? marked.getProblemMark() : null;
      String place =
          at == null ? "" : " at line " + (at.getLine() + 1) + ", column " + (at.getColumn() + 1);
      throw new IllegalArgumentException("the key \"" + name + "\" has a syntax error" + place);
    }
  }

  private static boolean hasOnlyMappings(String yaml) {
    var options = new LoaderOptions();
    // Spring has accepted the text, with these limits.
    options.setMaxAliasesForCollections(Integer.MAX_VALUE);
    options.setCodePointLimit(Integer.MAX_VALUE);
    for (Node root : new Yaml(options).composeAll(new StringReader(yaml))) {
      if (!(root instanceof MappingNode) && !Tag.NULL.equals(root.getTag())) {
        return false;
      }
    }
    return true;
  }

  private static ByteArrayResource toResource(String text) {
    return new ByteArrayResource(text.getBytes(UTF_8));
  }

  // Spring reads properties as Latin-1, but keys are UTF-8.
  private static String escape(String text) {
    var escaped = new StringBuilder();
    for (char c : text.toCharArray()) {
      escaped.append(c < 128 ? String.valueOf(c) : "\\u%04x".formatted((int) c));
    }
    return escaped.toString();
  }
}
