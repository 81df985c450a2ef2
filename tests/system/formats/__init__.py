"""Every build must open the files that each release has written."""
