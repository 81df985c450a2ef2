//go:build unix

package cache

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlyAnIntactPrivateFileIsLoaded(t *testing.T) {
	for name, spoil := range map[string]func(*File) error{
		"intact":   func(*File) error { return nil },
		"cut":      func(f *File) error { return os.Truncate(f.path, 66) },
		"writable": func(f *File) error { return os.Chmod(f.path, 0o620) },
		"foreign": func(f *File) error {
			other := Open(filepath.Dir(f.path), "config", "other/")
			other.Save(42)
			return os.Rename(other.path, f.path)
		},
		"pipe": func(f *File) error {
			os.Remove(f.path)
			return syscall.Mknod(f.path, syscall.S_IFIFO|0o600, 0)
		},
	} {
		file := Open(t.TempDir(), "config", "shop/")
		file.Save(42)
		if err := spoil(file); err != nil {
			t.Fatal(err)
		}
		var value int
		if isLoaded := file.Load(&value); isLoaded != (name == "intact") || isLoaded != (value == 42) {
			t.Errorf("%s: Load reports %v, with the value %d", name, isLoaded, value)
		}
	}
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	directory := filepath.Join(t.TempDir(), "cache")
	if err := os.WriteFile(directory, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	file := Open(directory, "config", "shop/")
	file.Save(1)
	os.Remove(directory)
	file.Save(1)
	file.Close()
	file.Save(2)
	var value int
	if !file.Load(&value) || value != 1 {
		t.Fatalf("the file has %d, want 1", value)
	}
}
