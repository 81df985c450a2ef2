"""The server as a program: flags, starts, logs, upgrades and limits."""
