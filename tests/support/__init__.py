"""Clusters, clients, networks and other parts that several folders of tests share."""
