"""Scenarios of live config, services and caches."""
