package keel.spring;

import jakarta.validation.constraints.Min;
import java.net.URI;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.AutoConfigurationPackage;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.context.PropertyPlaceholderAutoConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.cloud.autoconfigure.ConfigurationPropertiesRebinderAutoConfiguration;
import org.springframework.cloud.autoconfigure.RefreshAutoConfiguration;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.convert.converter.Converter;
import org.springframework.core.env.Environment;
import org.springframework.validation.annotation.Validated;

/** An application with each kind of bean that takes config. It is small, so that it starts fast. */
@Configuration(proxyBeanMethods = false)
@AutoConfigurationPackage
@ImportAutoConfiguration({
  KeelAutoConfiguration.class,
  PropertyPlaceholderAutoConfiguration.class,
  RefreshAutoConfiguration.class,
  ConfigurationPropertiesRebinderAutoConfiguration.class
})
@EnableConfigurationProperties({Shop.Limits.class, Shop.Database.class})
class Shop {
  @ConfigurationProperties("limits")
  @Validated
  static class Limits {
    @Min(1)
    private int rate = 7;

    private final Map<String, Integer> perUser = new HashMap<>();
    private final Burst burst = new Burst();
    private String rules;

    public int getRate() {
      return rate;
    }

    public void setRate(int rate) {
      this.rate = rate;
    }

    public Map<String, Integer> getPerUser() {
      return perUser;
    }

    public Burst getBurst() {
      return burst;
    }

    public String getRules() {
      return rules;
    }

    public void setRules(String rules) {
      this.rules = rules;
    }
  }

  static class Burst {
    private int maxSize = 3;

    public int getMaxSize() {
      return maxSize;
    }

    public void setMaxSize(int maxSize) {
      this.maxSize = maxSize;
    }
  }

  @ConfigurationProperties("db")
  record Database(String host, int port, List<Replica> replicas, Owner owner) {
    Database {
      if (port < 0) {
        throw new IllegalArgumentException("the port must not be negative");
      }
    }
  }

  record Replica(String host, int weight) {}

  record Owner(String first, String last) {}

  static class OwnerConverter implements Converter<String, Owner> {
    @Override
    public Owner convert(String name) {
      return new Owner(name.split(" ")[0], name.split(" ")[1]);
    }
  }

  static class Greeter {
    private final String text;

    Greeter(String text) {
      this.text = text;
    }

    String greet() {
      return text;
    }
  }

  /** Records the rate of each version that reaches the environment. */
  record Observer(Environment environment, List<String> rates)
      implements ApplicationListener<EnvironmentChangeEvent> {
    @Override
    public void onApplicationEvent(EnvironmentChangeEvent event) {
      rates.add(environment.getProperty("limits.rate", "none"));
    }
  }

  @Bean
  @ConfigurationPropertiesBinding
  static OwnerConverter ownerConverter() {
    return new OwnerConverter();
  }

  @Bean
  @ConfigurationProperties("pool")
  Burst pool() {
    var pool = new Burst();
    pool.setMaxSize(5);
    return pool;
  }

  @Bean
  @RefreshScope
  Greeter greeter(
      @Value("${greeting}") String greeting,
      @Value("${sizes:}") List<Integer> sizes,
      @Value("${link:x}") String link,
      Database database) {
    // A link with a blank passes every check, and fails only here.
    URI.create(link);
    return new Greeter(greeting + " " + sizes + " " + database.host());
  }

  @Bean
  Observer observer(Environment environment) {
    return new Observer(environment, new CopyOnWriteArrayList<>());
  }
}
