package keel.spring;

/**
 * Rejects a version that a properties bean cannot take while the application runs. The process
 * would otherwise run two versions, and report one of them.
 */
final class NeedsRestart extends IllegalArgumentException {
  private static final long serialVersionUID = 1;

  NeedsRestart(String reason) {
    super("needs a restart: " + reason);
  }
}
