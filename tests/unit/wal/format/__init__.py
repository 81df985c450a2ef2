"""A reader of the log that was written from its documentation alone."""
