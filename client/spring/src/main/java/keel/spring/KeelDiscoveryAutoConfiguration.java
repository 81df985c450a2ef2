package keel.spring;

import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.cloud.client.CommonsClientAutoConfiguration;
import org.springframework.cloud.client.ConditionalOnDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnReactiveDiscoveryEnabled;
import org.springframework.cloud.client.ReactiveCommonsClientAutoConfiguration;
import org.springframework.cloud.client.discovery.simple.SimpleDiscoveryClientAutoConfiguration;
import org.springframework.cloud.client.serviceregistry.ServiceRegistryAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Defines the beans through which Spring Cloud finds and registers services. */
@AutoConfiguration(
    before = {
      CommonsClientAutoConfiguration.class,
      ReactiveCommonsClientAutoConfiguration.class,
      ServiceRegistryAutoConfiguration.class,
      SimpleDiscoveryClientAutoConfiguration.class
    })
@ConditionalOnDiscoveryEnabled
@ConditionalOnProperty(name = "keel.discovery.enabled", matchIfMissing = true)
public class KeelDiscoveryAutoConfiguration {
  @Bean
  KeelDiscoveryClient keelDiscoveryClient(KeelConnection connection) {
    return new KeelDiscoveryClient(connection);
  }

  @Bean
  KeelServiceRegistry keelServiceRegistry(KeelConnection connection, ApplicationContext context) {
    return new KeelServiceRegistry(connection.client(), () -> ApplicationHealth.isUp(context));
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnProperty(
      name = {"keel.discovery.register", "spring.cloud.service-registry.auto-registration.enabled"},
      matchIfMissing = true)
  static class Registering {
    @Bean
    KeelRegistration keelRegistration() {
      return new KeelRegistration();
    }

    @Bean
    AutoRegistration keelAutoRegistration(
        ApplicationContext context,
        KeelConnection connection,
        KeelServiceRegistry registry,
        KeelRegistration registration) {
      return new AutoRegistration(context, connection.settings(), registry, registration);
    }
  }

  // In an application with WebFlux, the load balancer asks only the reactive clients.
  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "reactor.core.publisher.Flux")
  @ConditionalOnReactiveDiscoveryEnabled
  static class Reactive {
    @Bean
    KeelReactiveDiscoveryClient keelReactiveDiscoveryClient(KeelDiscoveryClient client) {
      return new KeelReactiveDiscoveryClient(client);
    }
  }
}
