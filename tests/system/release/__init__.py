"""The files of `./run release`."""
