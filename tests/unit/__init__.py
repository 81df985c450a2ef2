"""Tests of single libraries and programs. The folders mirror those of the source."""
