// Package faultybucket is a [bucket.Store] in memory for tests. It can fail, lose responses, be slow and hang. It
// counts requests and round trips. It works with testing/synctest.
package faultybucket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/server/archive/bucket"
)

// ErrInjected is the error of the faults in this package.
var ErrInjected = errors.New("the test has made the bucket fail")

// Op is the kind of a request.
type Op string

// The kinds of requests. Swap is a Put, and Folders is a List. DropUnfinished and Warnings are Other.
const (
	Put    Op = "put"
	Get    Op = "get"
	List   Op = "list"
	Delete Op = "delete"
	Other  Op = "other"
)

// Request is one call of a method of [bucket.Store].
type Request struct {
	Op  Op
	Key string // or the prefix
}

// Fault decides what happens to a request. It calls do to carry the request out, and returns the error for the
// caller. So it can block or fail before the request, or after it. Faults of several requests run concurrently.
type Fault func(ctx context.Context, r Request, do func() error) error

// Down fails every request.
func Down(context.Context, Request, func() error) error { return ErrInjected }

// Hang blocks every request until its context ends, or for 20 seconds. The request then fails, like one to an S3 server
// that makes no progress. Removing the fault does not end the wait.
func Hang(ctx context.Context, _ Request, _ func() error) error {
	return cmp.Or(sleep.For(ctx, 20*time.Second), ErrInjected)
}

// Slow delays every request.
func Slow(d time.Duration) Fault {
	return func(ctx context.Context, _ Request, do func() error) error {
		if err := sleep.For(ctx, d); err != nil {
			return err
		}
		return do()
	}
}

// Flaky fails the given share of the requests. Half of these are carried out, and only their responses are lost.
func Flaky(seed uint64, share float64) Fault {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	return func(_ context.Context, _ Request, do func() error) error {
		mu.Lock()
		x := random.Float64()
		mu.Unlock()
		if x >= share {
			return do()
		}
		if x < share/2 {
			_ = do() // the response is lost
		}
		return ErrInjected
	}
}

// Bucket is the store. Use [New].
type Bucket struct {
	mu       sync.Mutex
	objects  map[string][]byte // the values are never changed in place
	fault    Fault
	warnings []string
	dropped  time.Time // see DroppedBefore
	requests []Request
	trips    int // the length of the longest chain of finished requests
}

var _ bucket.Store = (*Bucket)(nil)

// New returns an empty bucket that works.
func New() *Bucket { return &Bucket{objects: map[string][]byte{}} }

// SetFault sets the fault for all later requests. With nil, the bucket works again.
func (b *Bucket) SetFault(f Fault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fault = f
}

// SetWarnings sets the result of Warnings.
func (b *Bucket) SetWarnings(warnings ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.warnings = warnings
}

// Objects returns a copy of all objects. It is not a request.
func (b *Bucket) Objects() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	objects := maps.Clone(b.objects)
	for key, data := range objects {
		objects[key] = bytes.Clone(data)
	}
	return objects
}

// SetObject writes an object, or removes it if data is nil. It is not a request.
func (b *Bucket) SetObject(key string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.objects[key] = bytes.Clone(data); data == nil {
		delete(b.objects, key)
	}
}

// Replace exchanges all objects at once, as a mount or the restore of a copy does, and returns the earlier ones. It is not
// a request.
func (b *Bucket) Replace(objects map[string][]byte) (earlier map[string][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	earlier, b.objects = b.objects, make(map[string][]byte)
	maps.Copy(b.objects, objects)
	return earlier
}

// Locked is a fault that refuses to replace or delete an object of b, as a retention policy does.
func (b *Bucket) Locked(_ context.Context, r Request, do func() error) error {
	b.mu.Lock()
	_, exists := b.objects[r.Key]
	b.mu.Unlock()
	if exists && (r.Op == Put || r.Op == Delete) {
		return bucket.ErrLocked
	}
	return do()
}

// Requests returns the requests since the last ResetCounts, in the order of their start. Failed ones are included.
func (b *Bucket) Requests() []Request {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.requests)
}

// Count returns how many of the Requests are of one kind and have part in their key.
func (b *Bucket) Count(op Op, part string) int {
	return len(slices.DeleteFunc(b.Requests(), func(r Request) bool { return r.Op != op || !strings.Contains(r.Key, part) }))
}

// RoundTrips returns the length of the longest chain of Get requests since the last ResetCounts, in which each began
// after the one before it had ended. Use it with [Slow], because requests that take no time do not overlap.
func (b *Bucket) RoundTrips() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.trips
}

// ResetCounts forgets the requests and round trips.
func (b *Bucket) ResetCounts() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests, b.trips = nil, 0
}

// serve counts a request and passes it through the fault. It calls do with the lock held.
func (b *Bucket) serve(ctx context.Context, r Request, do func() error) error {
	b.mu.Lock()
	b.requests = append(b.requests, r)
	fault, earlier := b.fault, b.trips
	b.mu.Unlock()
	if fault == nil {
		fault = func(_ context.Context, _ Request, do func() error) error { return do() }
	}
	err := fault(ctx, r, func() error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if r.Op != List && r.Op != Other {
			if err := bucket.CheckKey(r.Key); err != nil {
				return err
			}
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if r.Op == Get {
			b.trips = max(b.trips, earlier+1)
		}
		return do()
	})
	if err != nil {
		return fmt.Errorf("%s %s/%s: %w", r.Op, b, r.Key, err)
	}
	return nil
}

// Put implements [bucket.Store].
func (b *Bucket) Put(ctx context.Context, key string, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return b.serve(ctx, Request{Put, key}, func() error {
		b.objects[key] = data
		return nil
	})
}

// Swap implements [bucket.Store]. It is atomic.
func (b *Bucket) Swap(ctx context.Context, key string, old, next []byte) error {
	return b.serve(ctx, Request{Put, key}, func() error {
		if found, exists := b.objects[key]; exists != (old != nil) || !bytes.Equal(found, old) {
			return bucket.ErrChanged
		}
		b.objects[key] = append([]byte{}, next...)
		return nil
	})
}

// Get implements [bucket.Store].
func (b *Bucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	var part []byte
	err := b.serve(ctx, Request{Get, key}, func() error {
		data, exists := b.objects[key]
		switch {
		case offset < 0 || length <= 0 && length != bucket.ToEnd:
			return fmt.Errorf("offset %d with length %d is not a valid range", offset, length)
		case !exists:
			return bucket.ErrNotFound
		case offset+max(length, 1) > int64(len(data)) && (offset > 0 || length != bucket.ToEnd):
			return bucket.ErrTooShort
		}
		if part = data[offset:]; length != bucket.ToEnd {
			part = part[:length]
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(part)), nil
}

// List implements [bucket.Store].
func (b *Bucket) List(ctx context.Context, prefix string) ([]bucket.Object, error) {
	var objects []bucket.Object
	err := b.serve(ctx, Request{List, prefix}, func() error {
		for key, data := range b.objects {
			if strings.HasPrefix(key, prefix) {
				objects = append(objects, bucket.Object{Key: key, Size: int64(len(data))})
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, func(a, b bucket.Object) int { return strings.Compare(a.Key, b.Key) })
	return objects, nil
}

// Folders implements [bucket.Store].
func (b *Bucket) Folders(ctx context.Context, folder string) ([]string, error) {
	objects, err := b.List(ctx, folder)
	var names []string
	for _, o := range objects {
		if name, _, below := strings.Cut(o.Key[len(folder):], "/"); below {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// Delete implements [bucket.Store].
func (b *Bucket) Delete(ctx context.Context, key string) error {
	return b.serve(ctx, Request{Delete, key}, func() error {
		delete(b.objects, key)
		return nil
	})
}

// DropUnfinished implements [bucket.Store]. A Put leaves nothing behind in this store.
func (b *Bucket) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	return b.serve(ctx, Request{Other, prefix}, func() error {
		if before.After(b.dropped) {
			b.dropped = before
		}
		return nil
	})
}

// DroppedBefore returns the latest time that DropUnfinished has got.
func (b *Bucket) DroppedBefore() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dropped
}

// Warnings implements [bucket.Store].
func (b *Bucket) Warnings(ctx context.Context, prefix string) (warnings []string, err error) {
	err = b.serve(ctx, Request{Other, prefix}, func() error {
		warnings = slices.Clone(b.warnings)
		return nil
	})
	return warnings, err
}

// String implements [bucket.Store].
func (b *Bucket) String() string { return "memory://bucket" }
