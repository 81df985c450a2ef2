"""Tests of ./run and scripts/."""
