package keel.spring;

import io.micrometer.observation.ObservationRegistry;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import keel.client.KeelClient;
import keel.spring.MicrometerObserver.LateRegistry;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.boot.actuate.info.InfoContributor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Role;
import org.springframework.core.env.ConfigurableEnvironment;

/** Defines the beans for live config, and a {@link KeelClient} for the application's own use. */
@AutoConfiguration
public class KeelAutoConfiguration {
  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static KeelConnection keelConnection(ConfigurableEnvironment environment) {
    return KeelConnection.open(environment);
  }

  @Bean(destroyMethod = "")
  @ConditionalOnMissingBean
  static KeelClient keelClient(KeelConnection connection, LateRegistry registry) {
    return connection.client().withObserver(new MicrometerObserver(registry, null));
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static LateRegistry keelObservationRegistry(ObjectProvider<ObservationRegistry> registries) {
    return new LateRegistry(registries);
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  @ConditionalOnMissingBean
  static KeelConfig keelConfig(
      ConfigurableApplicationContext context, KeelConnection connection, BeanDefaults defaults) {
    return new KeelConfig(context, connection.client(), defaults);
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static BeanDefaults keelBeanDefaults(ConfigurableApplicationContext context) {
    return new BeanDefaults(context.getBeanFactory());
  }

  @Bean
  static BeanFactoryPostProcessor keelRefreshSetup(ConfigurableEnvironment environment) {
    List<KeelImport> imports = KeelImport.findAll(environment);
    return beans -> {
      if (!imports.isEmpty()) {
        imports.forEach(each -> each.reads.observe(beans));
        Refresher.moveImmutableBeansToScope(beans);
      }
    };
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static ConfigurationPropertiesBindHandlerAdvisor keelJsonAsText() {
    return KeelPropertySource::withJsonAsText;
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(InfoContributor.class)
  static class Actuator {
    @Bean
    InfoContributor keelInfo(KeelConfig config) {
      return info -> {
        Map<String, KeelConfig.Status> byPrefix = new LinkedHashMap<>();
        config.status().forEach(status -> byPrefix.put(status.prefix(), status));
        info.withDetail("keel", byPrefix);
      };
    }
  }
}
