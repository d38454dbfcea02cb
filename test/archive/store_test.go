//go:build e2e

package archive

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/internal/test/storesuite"
	"github.com/runlog/runlog/server/archive/bucket"
)

func TestStore(t *testing.T) { withEachServer(t, testStore) }

func testStore(t *testing.T, b *testBucket) {
	storesuite.Run(t, b.store(t))
}

func unfinishedUploads(t *testing.T, b *testBucket) (keys []string) {
	t.Helper()
	for upload := range b.admin.ListIncompleteUploads(t.Context(), b.name, "", true) {
		check(t, upload.Err)
		// MinIO also lists the uploads of other buckets. This bucket does not have their parts.
		_, err := minio.Core{Client: b.admin}.ListObjectParts(t.Context(), b.name, upload.Key, upload.UploadID, 0, 1)
		if minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
			check(t, err)
			keys = append(keys, upload.Key)
		}
	}
	return keys
}

// atEnd is an empty reader that calls a function.
type atEnd func()

func (f atEnd) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestObjectInParts(t *testing.T) { withEachServer(t, testObjectInParts) }

func testObjectInParts(t *testing.T, b *testBucket) {
	const size = 64<<20 + 1000 // two parts
	ctx := t.Context()
	s := b.store(t)
	noise := func() io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }
	written, read := sha256.New(), sha256.New()
	check(t, s.Put(ctx, "base/1", io.MultiReader(io.TeeReader(noise(), written), atEnd(func() {
		check(t, s.DropUnfinished(ctx, "", time.Now().Add(-time.Hour))) // it must not remove the running upload
	}))))

	broken := errors.New("the source broke")
	if err := s.Put(ctx, "base/1", io.MultiReader(noise(), iotest.ErrReader(broken))); !errors.Is(err, broken) {
		t.Errorf("Put returns %v", err)
	}
	check(t, s.DropUnfinished(ctx, "", time.Now().Add(time.Hour))) // Put itself tries only for a short time
	if keys := unfinishedUploads(t, b); len(keys) > 0 {
		t.Errorf("the failed upload has left %q", keys)
	}

	r := must(s.Get(ctx, "base/1", 0, bucket.ToEnd))(t)
	defer r.Close()
	if n := must(io.Copy(read, r))(t); n != size || !bytes.Equal(read.Sum(nil), written.Sum(nil)) {
		t.Errorf("the object has %d other bytes", n)
	}
}

func TestUnfinishedUploads(t *testing.T) { withEachServer(t, testUnfinishedUploads) }

func testUnfinishedUploads(t *testing.T, b *testBucket) {
	ctx := t.Context()
	for _, key := range []string{"some/prefix/mine/base/1", "some/prefix/other/base/1"} {
		must(minio.Core{Client: b.admin}.NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{}))(t)
	}
	mine := bucket.Sub(b.store(t), "mine")
	check(t, mine.DropUnfinished(ctx, "", time.Now().Add(time.Hour)))
	if keys := unfinishedUploads(t, b); fmt.Sprint(keys) != "[some/prefix/other/base/1]" {
		t.Errorf("the uploads %q are left", keys)
	}
}

func TestListingOfSeveralPages(t *testing.T) { withEachServer(t, testListingOfSeveralPages) }

func testListingOfSeveralPages(t *testing.T, b *testBucket) {
	const count = 1010 // a page has 1,000
	s := b.store(t)
	key := func(i int) string { return fmt.Sprintf("c/%s/%04d", []string{"log", "packs"}[i/1005], i) }
	var writers errgroup.Group
	writers.SetLimit(4)
	for i := range count {
		writers.Go(func() error { return s.Put(t.Context(), key(i), bytes.NewReader(nil)) })
	}
	check(t, writers.Wait())
	objects := must(s.List(t.Context(), "c/"))(t)
	if len(objects) != count {
		t.Fatalf("%d objects are listed", len(objects))
	}
	for i, o := range objects {
		if o.Key != key(i) {
			t.Fatalf("object %d is %s", i, o.Key)
		}
	}
}

// A mistake in the settings must not look like an empty bucket or a missing object.
func TestErrorsOfTheServer(t *testing.T) { withEachServer(t, testErrorsOfTheServer) }

func testErrorsOfTheServer(t *testing.T, b *testBucket) {
	ctx, dir := t.Context(), t.TempDir()
	unknown, wrong := filepath.Join(dir, "unknown"), filepath.Join(dir, "wrong")
	writeCredentials(t, unknown, "nobody", secretKey)
	writeCredentials(t, wrong, accessKey, "wrong")
	for c, want := range map[bucket.Config]error{
		{URL: b.url(), Credentials: unknown}: bucket.ErrDenied,
		{URL: b.url(), Credentials: wrong}:   bucket.ErrDenied,
		{URL: "s3://never-created/p"}:        bucket.ErrNoBucket,
	} {
		c.Endpoint = b.endpoint
		s := must(bucket.Open(c))(t)
		_, readErr := bucket.Read(ctx, s, "x", 0, 1)
		_, listErr := s.List(ctx, "")
		_, foldersErr := s.Folders(ctx, "")
		_, warningsErr := s.Warnings(ctx, "")
		for i, err := range []error{readErr, listErr, foldersErr, warningsErr, s.Swap(ctx, "x", nil, []byte("x")), s.Delete(ctx, "x")} {
			if !errors.Is(err, want) {
				t.Errorf("%+v: call %d returns %v, want %v", c, i, err, want)
			}
		}
		// SeaweedFS takes a write to a missing bucket as a request to create it, and denies that.
		if err := s.Put(ctx, "x", strings.NewReader("x")); !errors.Is(err, want) && !errors.Is(err, bucket.ErrDenied) {
			t.Errorf("%+v: Put returns %v", c, err)
		}
	}
}
