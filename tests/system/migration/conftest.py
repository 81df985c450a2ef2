"""Gives the fixture `cluster` a name that tells it apart from the clusters of etcd in the same test."""

import pytest


@pytest.fixture
def keel(cluster):
    return cluster
