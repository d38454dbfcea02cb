//go:build e2e

package archive

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/test/localnode"
)

var services = []string{"s3", "master", "volume", "filer"}

// seaweed is the S3 server of most tests. It listens only on loopback.
var seaweed struct {
	once  sync.Once
	err   error
	dir   string
	port  int // the first of two ports for each of the services
	cmd   *exec.Cmd
	admin *minio.Client
}

func startSeaweed(weed string) (err error) {
	s := &seaweed
	if s.dir, err = os.MkdirTemp("", "seaweed"); err != nil {
		return err
	}
	// Nodes are not admins, because the first write of an admin would create a missing bucket.
	identities := fmt.Appendf(nil, `{"identities":[
		{"name":"admin","credentials":[{"accessKey":"admin","secretKey":%[2]q}],"actions":["Admin"]},
		{"name":"node","credentials":[{"accessKey":%[1]q,"secretKey":%[2]q}],"actions":["Read","Write","List"]}]}`, accessKey, secretKey)
	if err := os.WriteFile(filepath.Join(s.dir, "s3.json"), identities, 0o600); err != nil {
		return err
	}
	args := strings.Fields(`server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=256
		-volume.max=200 -filer -filer.localSocket=filer.sock -s3 -s3.port.iceberg=0 -s3.iam=false -s3.localSocket=s3.sock -s3.config=s3.json`)
	if s.port, err = freeport.Take(2 * len(services)); err != nil {
		return err
	}
	for i, service := range services {
		args = append(args, fmt.Sprintf("-%s.port=%d", service, s.port+2*i), fmt.Sprintf("-%s.port.grpc=%d", service, s.port+2*i+1))
	}
	s.admin, err = minio.New(fmt.Sprintf("127.0.0.1:%d", s.port), &minio.Options{
		Creds: credentials.NewStaticV4("admin", secretKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	output, err := os.Create(filepath.Join(s.dir, "output"))
	if err != nil {
		return err
	}
	defer output.Close()
	cmd := exec.Command(weed, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = s.dir, output, output, localnode.DieWithParent()
	cmd.Env = []string{"WEED_MASTER_VOLUME_GROWTH_COPY_1=1"} // with the AWS variables, their key would be an admin
	if err := cmd.Start(); err != nil {
		return err
	}
	s.cmd = cmd
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for {
		err := createBucket(ctx, "started")
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			text, _ := os.ReadFile(output.Name())
			return fmt.Errorf("SeaweedFS did not start: %w\n%s", err, text)
		}
	}
}

func createBucket(ctx context.Context, name string) error {
	if _, err := seaweed.admin.ListBuckets(ctx); err != nil {
		return err
	}
	// Each bucket needs a volume. In its first 15 seconds, the server adds volumes only on request.
	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/vol/grow?count=1&collection=%s", seaweed.port+2, name))
	if err != nil {
		return err
	}
	if resp.Body.Close(); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("add a volume: %s", resp.Status)
	}
	return seaweed.admin.MakeBucket(ctx, name, minio.MakeBucketOptions{})
}

func stopSeaweed() error {
	if seaweed.cmd != nil {
		_ = seaweed.cmd.Process.Kill() // it may have ended already
		_ = seaweed.cmd.Wait()
		for i, service := range services { // no flag moves these sockets
			_ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", service, seaweed.port+2*i+1))
		}
	}
	return os.RemoveAll(seaweed.dir)
}

// seaweedServer returns SeaweedFS, and starts it at the first call.
func seaweedServer(t *testing.T) s3Server {
	t.Helper()
	weed := program(t, "weed")
	seaweed.once.Do(func() { seaweed.err = startSeaweed(weed) })
	check(t, seaweed.err)
	return s3Server{seaweed.admin, createBucket}
}
