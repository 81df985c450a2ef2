"""The files and instructions that operators use."""
