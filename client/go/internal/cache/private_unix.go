//go:build unix

package cache

import (
	"errors"
	"os"
	"syscall"
)

// openPrivate opens a file that no other user can have written.
func openPrivate(path string) (*os.File, error) {
	// Without O_NONBLOCK, a named pipe in the place of the file would hold the program.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = errors.New("it is not a regular file")
	case info.Mode()&0o022 != 0 || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid():
		err = errors.New("other users may write the file")
	default:
		return file, nil
	}
	file.Close()
	return nil, err
}
