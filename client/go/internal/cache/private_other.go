//go:build !unix

package cache

import "os"

// openPrivate relies on the permissions of the directory, because files have no modes here.
func openPrivate(path string) (*os.File, error) { return os.Open(path) }
