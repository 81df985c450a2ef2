// Package cache keeps the files with which a program starts while its cluster is unavailable.
package cache

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
)

// A File holds one value: a line with a checksum, and then JSON. It is safe for concurrent use.
type File struct {
	subject string
	path    string // empty without a cache

	mu                  sync.Mutex
	saved               string // the checksum of the last successful save
	isFailing, isClosed bool
}

// Open returns the file for one config or service. The default directory is KEEL_CACHE_DIRECTORY.
// Without any, the file is always missing.
func Open(directory, kind, name string) *File {
	f := &File{subject: kind + " " + name}
	if directory = cmp.Or(directory, os.Getenv("KEEL_CACHE_DIRECTORY")); directory != "" {
		// A name may be too long for a file, or have any bytes.
		hash := sha256.Sum256([]byte(name))
		f.path = filepath.Join(directory, fmt.Sprintf("%s-%x.go.cache", kind, hash[:8]))
	}
	return f
}

// The checksum covers the subject too, so a file that was copied to another name is not used.
func (f *File) checksum(body []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256(append([]byte(f.subject+"\x00"), body...)))
}

// Load decodes the file into a pointer, and reports whether it could.
func (f *File) Load(into any) bool {
	if f.path == "" {
		return false
	}
	err := f.read(into)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		slog.Warn("keel: ignoring the cache of the "+f.subject, "file", f.path, "error", err)
	}
	return err == nil
}

func (f *File) read(into any) error {
	file, err := openPrivate(f.path)
	if err != nil {
		return err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	checksum, body, _ := bytes.Cut(content, []byte("\n"))
	if string(checksum) != f.checksum(body) {
		return errors.New("the file is damaged")
	}
	return json.Unmarshal(body, into)
}

// Save replaces the file, unless it has saved the same value last. A failure causes a warning.
func (f *File) Save(value any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == "" || f.isClosed {
		return
	}
	body, err := json.Marshal(value)
	checksum := f.checksum(body)
	if err == nil && checksum != f.saved {
		f.saved = ""
		err = replace(f.path, append([]byte(checksum+"\n"), body...))
	}
	if err == nil {
		f.saved = checksum
	} else if !f.isFailing {
		slog.Warn("keel: cannot write the cache of the "+f.subject, "file", f.path, "error", err)
	}
	f.isFailing = err != nil
}

// Close waits for a running save, and makes later ones do nothing.
func (f *File) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isClosed = true
}

func replace(path string, content []byte) error {
	directory := filepath.Dir(path)
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return err
	}
	// This file has the mode 0600.
	file, err := os.CreateTemp(directory, ".new-*")
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err = cmp.Or(err, file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		os.Remove(file.Name())
		return err
	}
	// Not every system can sync a directory. Without that, a power cut may bring the old file back.
	if parent, err := os.Open(directory); err == nil {
		_ = parent.Sync()
		parent.Close()
	}
	return nil
}
