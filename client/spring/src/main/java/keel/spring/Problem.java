package keel.spring;

import org.springframework.beans.factory.BeanCreationException;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.ResolvableType;

/**
 * One reason why properties do not suit a bean.
 *
 * @param reason the text for the report; it has no value, because a value may be a secret
 * @param value the offending value or null, which tells a new problem from an old one
 */
record Problem(String reason, String value) {
  static String describeMisfit(BindException error) {
    return describeMisfit(error.getName().toString(), error.getTarget().getType());
  }

  static String describeMisfit(String name, ResolvableType type) {
    String typeName = type.toString().replaceAll("\\w+[.$]", "");
    return "the value of " + name + " does not fit the type " + typeName;
  }

  /** Names the innermost bean and the type of the cause. The messages may quote values. */
  static String describeFailure(Throwable error) {
    String bean = "";
    for (Throwable cause = error; cause != null; cause = cause.getCause()) {
      if (cause instanceof BeanCreationException failure && failure.getBeanName() != null) {
        bean = " in the bean " + failure.getBeanName();
      }
    }
    return NestedExceptionUtils.getMostSpecificCause(error).getClass().getSimpleName() + bean;
  }

  // In Spring Boot 4, an application without a web server lacks the class of this exception.
  static boolean isPortInUse(Throwable error) {
    return error != null
        && (error.getClass().getSimpleName().equals("PortInUseException")
            || isPortInUse(error.getCause()));
  }

  @Override
  public String toString() {
    return reason;
  }
}
