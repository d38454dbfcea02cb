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
	return sub{s, strings.TrimSuffix(folder, "/") + "/"}
}

type sub struct {
	parent Store
	prefix string // ends with a slash
}

func (s sub) Put(ctx context.Context, key string, r io.Reader) error {
	return s.parent.Put(ctx, s.prefix+key, r)
}

func (s sub) Swap(ctx context.Context, key string, old, next []byte) error {
	return s.parent.Swap(ctx, s.prefix+key, old, next)
}

func (s sub) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return s.parent.Get(ctx, s.prefix+key, offset, length)
}

func (s sub) List(ctx context.Context, prefix string) ([]Object, error) {
	objects, err := s.parent.List(ctx, s.prefix+prefix)
	for i := range objects {
		objects[i].Key = strings.TrimPrefix(objects[i].Key, s.prefix)
	}
	return objects, err
}

func (s sub) Folders(ctx context.Context, folder string) ([]string, error) {
	return s.parent.Folders(ctx, s.prefix+folder)
}

func (s sub) Delete(ctx context.Context, key string) error {
	return s.parent.Delete(ctx, s.prefix+key)
}

func (s sub) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	return s.parent.DropUnfinished(ctx, s.prefix+prefix, before)
}

func (s sub) Warnings(ctx context.Context, prefix string) ([]string, error) {
	return s.parent.Warnings(ctx, s.prefix+prefix)
}

func (s sub) String() string { return s.parent.String() + "/" + strings.TrimSuffix(s.prefix, "/") }
