package keel.spring;

import org.springframework.beans.BeanWrapperImpl;
import org.springframework.context.ApplicationContext;
import org.springframework.util.ReflectionUtils;

/** Asks Actuator, by reflection because it is optional and Spring Boot 4 has moved its classes. */
final class ApplicationHealth {
  private static final String ENDPOINT = "healthEndpoint";

  private ApplicationHealth() {}

  static boolean isUp(ApplicationContext context) {
    if (!context.containsBean(ENDPOINT)) {
      return true;
    }
    Object endpoint = context.getBean(ENDPOINT);
    var method = ReflectionUtils.findMethod(endpoint.getClass(), "health");
    Object health = ReflectionUtils.invokeMethod(method, endpoint);
    return "UP".equals(new BeanWrapperImpl(health).getPropertyValue("status.code"));
  }
}
