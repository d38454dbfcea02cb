package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// Before the archive is switched on, the leader tries each kind of request that it will need. So an operator learns at once
// which permission is missing.

const (
	// tryAttempts is how often [Try] makes a request that fails. A permanent error ([Refused]) is not retried.
	tryAttempts = 3
	// tryPause is the time between them. Google Cloud Storage and R2 accept one change of an object in a second.
	tryPause = time.Second
)

// errTrial is the error of a trialReader. [Try] uses it to test multipart uploads without sending a large object. On this error,
// the S3 store begins a multipart upload, sends the few bytes that it has, and aborts the upload. So Put returns errTrial if
// these requests are allowed.
var errTrial = errors.New("the upload was only a trial")

type trialReader struct{}

func (trialReader) Read([]byte) (int, error) { return 0, errTrial }

// Try creates, reads, lists, replaces and deletes a small object with the given key, and begins an upload in parts. It
// returns an error that says which of these does not work.
func Try(ctx context.Context, s Store, key string) (err error) {
	first, second := []byte("runlog tries this bucket\n"), []byte("runlog has tried this bucket\n")
	remove := func() error { return s.Delete(ctx, key) }
	steps := []struct {
		what string
		do   func() error
	}{
		{"write objects", func() error { return s.Put(ctx, key, bytes.NewReader(first)) }},
		{"read objects", func() error { return expectBytes(ctx, s, key, 1, first[1:]) }}, // from byte 1, to test a range read
		{"list objects", func() error { return expectListed(ctx, s, key, true) }},
		{"replace objects", func() error {
			// ErrChanged can mean that an earlier attempt has succeeded, and its response was lost. The read below decides.
			if err := s.Swap(ctx, key, first, second); err != nil && !errors.Is(err, ErrChanged) {
				return err
			}
			return expectBytes(ctx, s, key, 0, second)
		}},
		{"upload large objects in parts", func() error {
			if err := s.Put(ctx, key, io.MultiReader(strings.NewReader("part"), trialReader{})); !errors.Is(err, errTrial) {
				return err
			}
			return nil
		}},
		{"delete objects", remove},
		{"delete objects", func() error { return expectListed(ctx, s, key, false) }},
	}
	for _, step := range steps {
		for attempt := 1; ; attempt++ {
			if err = step.do(); err == nil {
				break
			}
			if Refused(err) || attempt == tryAttempts || sleep.For(ctx, tryPause) != nil {
				_ = remove() // if the object stays, the next trial overwrites it
				return fmt.Errorf("the archive must be able to %s: %w", step.what, err)
			}
		}
	}
	return nil
}

func expectBytes(ctx context.Context, s Store, key string, offset int64, want []byte) error {
	got, err := Read(ctx, s, key, offset, int64(len(want)))
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("%s/%s does not have the content that was just written", s, key)
	}
	return err
}

func expectListed(ctx context.Context, s Store, key string, want bool) error {
	objects, err := s.List(ctx, key)
	if err == nil && slices.ContainsFunc(objects, func(o Object) bool { return o.Key == key }) != want {
		return fmt.Errorf("a listing does not show the last change of %s/%s", s, key)
	}
	return err
}
