//go:build e2e

package archive

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/test/localnode"
)

// minioProcess is the second S3 server. It listens only on loopback.
var minioProcess struct {
	once sync.Once
	err  error
	dir  string
	cmd  *exec.Cmd
	s3Server
}

// minioServer returns MinIO, and starts it at the first call.
func minioServer(t *testing.T) s3Server {
	t.Helper()
	path := program(t, "minio")
	minioProcess.once.Do(func() { minioProcess.err = startMinIO(path) })
	check(t, minioProcess.err)
	return minioProcess.s3Server
}

func startMinIO(path string) (err error) {
	m := &minioProcess
	if m.dir, err = os.MkdirTemp("", "minio"); err != nil {
		return err
	}
	port, err := freeport.Take(1)
	if err != nil {
		return err
	}
	address := fmt.Sprint("127.0.0.1:", port)
	m.admin, err = minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return err
	}
	m.makeBucket = func(ctx context.Context, name string) error {
		return m.admin.MakeBucket(ctx, name, minio.MakeBucketOptions{})
	}
	output, err := os.Create(filepath.Join(m.dir, "output"))
	if err != nil {
		return err
	}
	defer output.Close()
	cmd := exec.Command(path, "server", "--quiet", "--address", address, "data")
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = m.dir, output, output, localnode.DieWithParent()
	cmd.Env = []string{"HOME=" + m.dir, "MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off"}
	if err := cmd.Start(); err != nil {
		return err
	}
	m.cmd = cmd
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for {
		_, err := m.admin.ListBuckets(ctx)
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			text, _ := os.ReadFile(output.Name())
			return fmt.Errorf("MinIO did not start: %w\n%s", err, text)
		}
	}
}

func stopMinIO() error {
	if cmd := minioProcess.cmd; cmd != nil {
		_ = cmd.Process.Kill() // it may have ended already
		_ = cmd.Wait()
	}
	return os.RemoveAll(minioProcess.dir)
}

func TestObjectLock(t *testing.T) {
	t.Parallel()
	ctx, b := t.Context(), minioServer(t).missingBucket(t)
	check(t, b.admin.MakeBucket(ctx, b.name, minio.MakeBucketOptions{ObjectLocking: true}))
	check(t, b.admin.SetObjectLockConfig(ctx, b.name, new(minio.Compliance), new(uint(30)), new(minio.Days)))
	check(t, b.admin.SetBucketLifecycle(ctx, b.name, &lifecycle.Configuration{Rules: []lifecycle.Rule{
		{ID: "old", Status: "Enabled", NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1}},
	}}))
	warnings := must(b.store(t).Warnings(ctx, ""))(t)
	expectText(t, "the warnings", strings.Join(warnings, "\n"), "Object Lock of 30 days", "for 30 more days")

	c := newCluster(t, 1, b.flags()...).restart() // the lock keeps only versions, so the archive works
	c.writeAll("archived", generated(1)...)
	c.archiveAll(1)
}
