"""Live config and service discovery, by the rules of docs/design/config_and_services.md."""
