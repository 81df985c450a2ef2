"""The tools that break clusters: keel-jepsen and keel-sandbox."""
