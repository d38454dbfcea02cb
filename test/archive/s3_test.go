//go:build e2e

package archive

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/server/archive/bucket"
)

// TestWholeWay moves runs to S3, destroys all nodes, and restores the cluster from the bucket.
func TestWholeWay(t *testing.T) { withEachServer(t, testWholeWay) }

func testWholeWay(t *testing.T, b *testBucket) {
	old := newCluster(t, 3, b.flags()...).restart()
	oldID := must(old.Client.Cluster(t.Context()))(t).ClusterID
	ids := old.writeAll("archived", generated(20)...)
	responses := old.responses(ids...)
	old.archiveAll(len(ids))
	old.command(true, "doctor", b.url()+" has 20 runs")
	old.awaitDropped(b, ids[len(ids)-1])
	old.expectResponses(responses)

	// These runs are only in the log objects of the backup.
	maps.Copy(responses, old.responses(old.writeAll("recent", generated(3)...)...))
	old.await("the backup is complete", func(s event.ArchiveStatus) bool { return s.BackupLagMs == 0 })
	for _, n := range old.Nodes {
		n.Kill()
		n.Wipe()
	}

	runlog(t, true, append([]string{"verify"}, b.flags()...))
	file := filepath.Join(t.TempDir(), "backup")
	runlog(t, true, []string{"backup", "--from-archive", b.url(), "--archive-endpoint", b.endpoint, "-o", file})
	restored := newCluster(t, 1, b.flags()...)
	n := restored.Nodes[0]
	runlog(t, true, []string{"restore", file, "--keep-keys", "--resume", "--id", n.ID, "--data", n.Dir, "--bootstrap", restored.Members()})
	restored.restart().expectResponses(responses)

	restored.archiveAll(len(ids) + 3)
	restored.await("it has copied the old packs", func(s event.ArchiveStatus) bool { return s.InheritedPacks == 0 })
	store := b.store(t)
	for _, o := range must(store.List(t.Context(), oldID+"/"))(t) {
		check(t, store.Delete(t.Context(), o.Key))
	}
	restored.restart().expectResponses(responses)
}

// onlyInBucket returns a node that has dropped its copy of one run, with the responses for this run.
func onlyInBucket(t *testing.T, b *testBucket, flags ...string) (*cluster, event.RunID, map[string]string) {
	t.Helper()
	c := newCluster(t, 1, append(b.flags(), flags...)...).restart()
	id := c.writeAll("archived", generated(1)...)[0]
	responses := c.responses(id)
	c.archiveAll(1)
	c.awaitDropped(b, id)
	return c, id, responses
}

// expectOutage checks that an archived run is unavailable, that new runs work, and that the status names the cause.
// It adds the responses for the new run.
func (c *cluster) expectOutage(archived event.RunID, cause string, responses map[string]string) {
	c.t.Helper()
	maps.Copy(responses, c.responses(c.writeAll("during-outage", generated(1)...)...))
	expectText(c.t, "the answer", get(c.t, c.Nodes[0], eventsOf(archived)), "503 ", "archive_unavailable")
	c.await("the status names the cause: "+cause, func(s event.ArchiveStatus) bool {
		return s.Problem == event.CodeArchiveUnavailable && strings.Contains(s.ProblemDetail, cause) && s.BackupLagMs > 0
	})
	c.command(false, "doctor", "serves requests", "archive_unavailable", cause)
}

// expectNoLoss checks that the node recovers by itself, and that the bucket gets all runs.
func (c *cluster) expectNoLoss(b *testBucket, runs int, responses map[string]string) {
	c.t.Helper()
	c.await("the backup has caught up", func(s event.ArchiveStatus) bool { return s.BackupLagMs == 0 })
	c.expectResponses(responses)
	c.archiveAll(runs)
	runlog(c.t, true, append([]string{"verify"}, b.flags()...))
}

func TestWrongCredentials(t *testing.T) {
	t.Parallel()
	b, file := seaweedServer(t).newBucket(t), filepath.Join(t.TempDir(), "credentials")
	writeCredentials(t, file, accessKey, secretKey)
	c, id, responses := onlyInBucket(t, b, "--archive-credentials", file)

	writeCredentials(t, file, accessKey, "a-wrong-secret")
	const cause = "access is denied: check the credentials"
	c.expectOutage(id, cause, responses)
	runlog(t, false, append([]string{"verify", "--archive-credentials", file}, b.flags()...), cause)

	writeCredentials(t, file, accessKey, secretKey)
	c.expectNoLoss(b, 2, responses)
}

func TestMissingBucket(t *testing.T) {
	t.Parallel()
	b := seaweedServer(t).missingBucket(t)
	c := newCluster(t, 1, b.flags()...)
	n := c.Nodes[0]
	const cause = "the bucket does not exist"
	runlog(t, false, append([]string{"serve", "--check", "--id", n.ID, "--data", n.Dir, "--http", n.HTTP, "--raft", n.Raft, "--bootstrap", c.Members()}, c.Flags...), b.url(), cause)

	responses := c.restart().responses(c.writeAll("early", generated(1)...)...)
	c.command(false, "cluster archive on", b.url(), cause)
	b.create(t)
	c.expectNoLoss(b, 1, responses)
}

func TestSlowBucket(t *testing.T) {
	t.Parallel()
	b := seaweedServer(t).newBucket(t)
	c, id, responses := onlyInBucket(t, b)

	recovered := make(chan struct{})
	b.intercept.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		body, _ := io.ReadAll(r.Body) // the server notices a closed connection only after the body
		r.Body = io.NopCloser(bytes.NewReader(body))
		select {
		case <-recovered:
			return false
		case <-r.Context().Done():
			return true
		}
	}))
	c.expectOutage(id, "did not respond", responses)

	close(recovered)
	c.expectNoLoss(b, 2, responses)
}

func TestChangedPack(t *testing.T) {
	t.Parallel()
	ctx, b := t.Context(), seaweedServer(t).newBucket(t)
	c, id, responses := onlyInBucket(t, b)
	store := bucket.Sub(b.store(t), must(c.Client.Cluster(ctx))(t).ClusterID)
	key := must(store.List(ctx, "packs/"))(t)[0].Key
	pack := must(bucket.Read(ctx, store, key, 0, bucket.ToEnd))(t)
	changed := bytes.Clone(pack)
	changed[len(changed)/2] ^= 1

	for _, content := range [][]byte{changed, pack[:len(pack)/2], {}, nil} {
		if content == nil {
			check(t, store.Delete(ctx, key))
		} else {
			check(t, store.Put(ctx, key, bytes.NewReader(content)))
		}
		expectText(t, "the answer", get(t, c.Nodes[0], eventsOf(id)), "500 ", "archive_damaged")
		runlog(t, false, append([]string{"verify"}, b.flags()...), key)
	}
	c.await("the pack is known as damaged", func(s event.ArchiveStatus) bool { return s.DamagedPacks == 1 })
	c.command(false, "doctor", "1 missing or changed pack")

	check(t, store.Put(ctx, key, bytes.NewReader(pack)))
	c.expectNoLoss(b, 1, responses)
}

func TestDoctorWarnsAboutTheBucket(t *testing.T) { withEachServer(t, testDoctorWarnsAboutTheBucket) }

func testDoctorWarnsAboutTheBucket(t *testing.T, b *testBucket) {
	ctx := t.Context()
	if warnings := must(b.store(t).Warnings(ctx, ""))(t); len(warnings) > 0 {
		t.Errorf("a new bucket has the warnings %q", warnings)
	}
	check(t, b.admin.EnableVersioning(ctx, b.name))
	check(t, b.admin.SetBucketLifecycle(ctx, b.name, &lifecycle.Configuration{Rules: []lifecycle.Rule{
		{ID: "tidy-up", Status: "Enabled", RuleFilter: lifecycle.Filter{Prefix: "some/"}, Expiration: lifecycle.Expiration{Days: 30}},
	}}))
	c := newCluster(t, 1, b.flags()...).restart()
	c.await("the status has both warnings", func(s event.ArchiveStatus) bool { return len(s.Warnings) == 2 })
	c.command(true, "doctor", "the archive is off", `lifecycle rule "tidy-up" deletes`, "has versioning")
}
