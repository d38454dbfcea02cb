//go:build e2e

package archive

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/runlog/runlog/server/archive/bucket"
)

const accessKey, secretKey = "test", "test-secret"

// buckets counts the names that were given.
var buckets atomic.Int32

// s3Server is a running server.
type s3Server struct {
	admin      *minio.Client
	makeBucket func(ctx context.Context, name string) error
}

// withEachServer runs a test with a new bucket of each server.
func withEachServer(t *testing.T, test func(*testing.T, *testBucket)) {
	t.Parallel()
	for name, server := range map[string]func(*testing.T) s3Server{"SeaweedFS": seaweedServer, "MinIO": minioServer} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, server(t).newBucket(t))
		})
	}
}

// testBucket is a bucket of a server. Nodes reach it through a reverse proxy, with which a test can disturb them.
type testBucket struct {
	s3Server
	name     string
	endpoint string // of the proxy
	// intercept sees each request first, and returns true if it has handled it.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

// missingBucket returns a bucket that does not exist yet.
func (s s3Server) missingBucket(t *testing.T) *testBucket {
	t.Helper()
	b := &testBucket{s3Server: s, name: fmt.Sprint("bucket-", buckets.Add(1))}
	proxy := httputil.NewSingleHostReverseProxy(b.admin.EndpointURL())
	proxy.ErrorLog = log.New(io.Discard, "", 0) // killed nodes leave requests behind
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept := b.intercept.Load(); intercept == nil || !(*intercept)(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	b.endpoint = server.URL
	return b
}

func (s s3Server) newBucket(t *testing.T) *testBucket {
	t.Helper()
	b := s.missingBucket(t)
	b.create(t)
	return b
}

func (b *testBucket) create(t *testing.T) {
	t.Helper()
	check(t, b.makeBucket(t.Context(), b.name))
}

func (b *testBucket) url() string { return "s3://" + b.name + "/some/prefix" }

// flags returns the flags of serve and verify for the bucket.
func (b *testBucket) flags() []string {
	return []string{"--archive", b.url(), "--archive-endpoint", b.endpoint}
}

// store opens the bucket without the proxy.
func (b *testBucket) store(t *testing.T) bucket.Store {
	t.Helper()
	return must(bucket.Open(bucket.Config{URL: b.url(), Endpoint: b.admin.EndpointURL().String()}))(t)
}

// writeCredentials replaces a file of credentials.
func writeCredentials(t *testing.T, path, id, secret string) {
	t.Helper()
	check(t, os.WriteFile(path+".new", fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", id, secret), 0o600))
	check(t, os.Rename(path+".new", path))
}
