"""The example shop, with real balancers, Prometheus and a browser."""
