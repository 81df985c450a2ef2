"""Every build must open the files that each version of Keel has written."""
