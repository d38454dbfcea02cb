package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"
)

// Errors that callers can test for with errors.Is.
var (
	// ErrNotFound means that the store works, and has no object with the key.
	ErrNotFound = errors.New("the object does not exist")
	// ErrTooShort means that the object ends before the requested range ends.
	ErrTooShort = errors.New("the object is shorter than expected")
	// ErrChanged means that Swap did not find the expected content.
	ErrChanged = errors.New("another writer has changed the object")
	// ErrNoBucket means that the bucket does not exist.
	ErrNoBucket = errors.New("the bucket does not exist")
	// ErrNoDirectory is the ErrNoBucket of a directory.
	ErrNoDirectory = fmt.Errorf("%w: its directory is missing", ErrNoBucket)
	// ErrDenied means that the credentials are wrong or do not allow the request.
	ErrDenied = errors.New("access is denied")
	// ErrLocked means that a retention policy or a lock of the bucket forbids replacing or deleting the object.
	ErrLocked = errors.New("the bucket locks its objects")
)

// ToEnd is the length with which [Store.Get] reads to the end of an object.
const ToEnd = -1

// Object is an entry of a listing.
type Object struct {
	Key  string
	Size int64 // in bytes
}

// Store holds objects. It is safe for concurrent use.
//
// A key consists of names with a slash between them. No name is empty or begins with a dot. A key must not also be
// the folder of another key. A prefix is any beginning of a key, and may be empty.
//
// After an error of Put, Swap or Delete, the change may have been made or not.
type Store interface {
	// Put writes an object with the bytes of r, and replaces an existing one. If r fails, nothing is written, and
	// the error wraps that of r. The object may be larger than memory. A *bytes.Reader or an
	// *io.SectionReader of up to 1 GiB is sent in one request.
	Put(ctx context.Context, key string, r io.Reader) error

	// Swap replaces an object if its content is old, and otherwise returns ErrChanged. If old is nil, the
	// object must not exist. Swap is atomic only where the store supports conditional writes. Elsewhere it compares
	// first and then writes.
	Swap(ctx context.Context, key string, old, next []byte) error

	// Get returns length bytes of an object from offset, with one request. The length is positive or ToEnd.
	// Get returns ErrNotFound if the object is missing, and ErrTooShort if it lacks a requested byte.
	// An error of the reader is always a failure of the store, never of the
	// object. The reader works only until ctx ends, and the caller closes it.
	Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error)

	// List returns all objects whose keys begin with prefix, sorted by key.
	List(ctx context.Context, prefix string) ([]Object, error)

	// Folders returns the sorted names of the folders that are directly in a folder and contain objects. The
	// argument is empty or ends with a slash. The names have no slash.
	Folders(ctx context.Context, folder string) ([]string, error)

	// Delete removes an object. A missing object is no error.
	Delete(ctx context.Context, key string) error

	// DropUnfinished removes the data of Puts below prefix that began before the given time and have not finished.
	// A killed process leaves such data, and List does not show it. A Put of another process can fail because of this.
	DropUnfinished(ctx context.Context, prefix string, before time.Time) error

	// Warnings describes the settings of the bucket that endanger the objects below prefix, or keep them after
	// Delete. Each warning is a text for operators, and says what to do.
	Warnings(ctx context.Context, prefix string) ([]string, error)

	// String returns the URL or the absolute path of the store. It contains no credentials.
	String() string
}

// Read returns the bytes that [Store.Get] gives.
func Read(ctx context.Context, s Store, key string, offset, length int64) ([]byte, error) {
	r, err := s.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var data []byte
	if length == ToEnd {
		data, err = io.ReadAll(r)
	} else {
		data = make([]byte, length)
		_, err = io.ReadFull(r, data)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s/%s: %w", s, key, err)
	}
	return data, nil
}

// CheckKey returns an error if key is not a valid key. Keys can come from the content of a bucket, so every store
// checks them.
func CheckKey(key string) error {
	if !fs.ValidPath(key) || strings.HasPrefix(key, ".") || strings.Contains(key, "/.") || strings.ContainsAny(key, "\\\x00") {
		return fmt.Errorf("%q is not a valid key", key)
	}
	return nil
}

// checkPrefix returns an error if no valid key begins with prefix.
func checkPrefix(prefix string) error {
	if CheckKey(prefix+"x") != nil {
		return fmt.Errorf("%q is not a valid prefix", prefix)
	}
	return nil
}

// checkRange returns an error if Get does not accept the range. A negative offset+length means that the sum has overflowed.
func checkRange(offset, length int64) error {
	if offset < 0 || length != ToEnd && (length <= 0 || offset+length < 0) {
		return fmt.Errorf("offset %d with length %d is not a valid range", offset, length)
	}
	return nil
}

// compare returns ErrChanged unless an object has the content old, as Swap defines it. The other arguments are the
// result of reading the object.
func compare(old, found []byte, err error) error {
	exists := !errors.Is(err, ErrNotFound)
	if exists && err != nil {
		return err
	}
	if exists != (old != nil) || string(found) != string(old) {
		return ErrChanged
	}
	return nil
}
