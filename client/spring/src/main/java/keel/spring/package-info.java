/**
 * Keel's starter for Spring Boot. An application needs no code: it sets {@code
 * spring.config.import=keel:config/shop/}, and gets live config, a registration and a {@code
 * DiscoveryClient}.
 *
 * <p>Config is loaded twice. {@link keel.spring.KeelLoader} previews it before Spring knows any
 * bean. {@link keel.spring.KeelConfig} loads it again when the beans are defined but not yet
 * created, so that it can check each version against them.
 */
package keel.spring;
