package bucket

import (
	"context"
	"io"
	"strings"
	"time"
)

// Sub returns the part of a store that is in a folder. Its keys do not contain the folder, and it cannot reach
// objects outside of it.
func Sub(s Store, folder string) Store {
	return prefixStore{s, strings.TrimSuffix(folder, "/") + "/"}
}

type prefixStore struct {
	parent Store
	prefix string // ends with a slash
}

func (s prefixStore) Put(ctx context.Context, key string, r io.Reader) error {
	return s.parent.Put(ctx, s.prefix+key, r)
}

func (s prefixStore) Swap(ctx context.Context, key string, old, next []byte) error {
	return s.parent.Swap(ctx, s.prefix+key, old, next)
}

func (s prefixStore) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return s.parent.Get(ctx, s.prefix+key, offset, length)
}

func (s prefixStore) List(ctx context.Context, prefix string) ([]Object, error) {
	objects, err := s.parent.List(ctx, s.prefix+prefix)
	for i := range objects {
		objects[i].Key = strings.TrimPrefix(objects[i].Key, s.prefix)
	}
	return objects, err
}

func (s prefixStore) Folders(ctx context.Context, folder string) ([]string, error) {
	return s.parent.Folders(ctx, s.prefix+folder)
}

func (s prefixStore) Delete(ctx context.Context, key string) error {
	return s.parent.Delete(ctx, s.prefix+key)
}

func (s prefixStore) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	return s.parent.DropUnfinished(ctx, s.prefix+prefix, before)
}

func (s prefixStore) Warnings(ctx context.Context, prefix string) ([]string, error) {
	return s.parent.Warnings(ctx, s.prefix+prefix)
}

func (s prefixStore) String() string {
	return s.parent.String() + "/" + strings.TrimSuffix(s.prefix, "/")
}
