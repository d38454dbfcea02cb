//go:build e2e

package archived

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/server/archive"
)

// secretRun writes an ended run that has the text secret-<run>- in every field that a run has for content.
func (c *cluster) secretRun(run, thread string) {
	c.t.Helper()
	secret := "secret-" + run + "-"
	padded := secret + strings.Repeat("so that it is compressed ", 100)
	c.must(201, request{"POST", "/v1/runs", `{"runId":"` + run + `","threadId":"` + thread + `","metadata":{"title":"` + secret +
		`"},"input":{"messages":[{"id":"u-` + run + `","role":"user","content":"` + secret + `"}]}}`, nil})
	c.must(200, appendTo(run, slices.Concat(message("m-"+run, padded), call("c-"+run, secret, padded), []string{
		stepRecord(secret), `{"type":"STATE_SNAPSHOT","snapshot":{"s":"` + secret + `"}}`,
		`{"type":"RUN_FINISHED","result":"` + secret + `"}`,
	})...))
}

// TestErasure deletes runs in all ways and at all stages, and then leaves the cluster idle. After four rounds, which are
// 24 hours with the default settings, no object may have their content.
func TestErasure(t *testing.T) {
	t.Parallel()
	secrets := searcher(t)
	synctest.Test(t, func(t *testing.T) {
		const round = 10 * time.Second
		c := start(t, func(int) archive.Config { return archive.Config{RoundEvery: round} })
		for _, run := range []string{"kept", "deleted", "purged", "forked", "unforked", "outage"} {
			c.secretRun(run, run)
		}
		c.secretRun("first", "thread")
		c.must(201, request{"PUT", "/v1/stream/plain", "secret-plain-", []string{"Content-Type", "text/plain"}})
		c.must(200, request{"PATCH", "/v1/runs/kept", `{"metadata":{"note":"secret-patched-"}}`, nil})
		c.must(201, fork("fork", "runs/forked", -1))
		c.must(201, fork("unfork", "runs/unforked", -1))
		c.moveAll()
		c.secretRun("alone", "thread") // the only run of its pack
		c.moveAll()
		c.secretRun("unpacked", "unpacked")
		await.Value(c.t, "the backup has everything", c.status, func(s event.ArchiveStatus) bool { return s.BackupLagMs == 0 })
		if got := secrets(c); strings.TrimPrefix(got["deleted"], "base ") != "index log packs tables" || !strings.Contains(got["unpacked"], "log") {
			t.Fatalf("this test does not find the content in all objects: %v", got)
		}
		await.Until(c.t, "a base has the metadata", func() bool { return strings.Contains(secrets(c)["deleted"], "base") })

		c.secretRun("fresh", "fresh")
		for _, path := range []string{"runs/deleted", "runs/forked", "runs/unforked", "runs/unpacked", "runs/fresh", "threads/thread", "stream/unfork", "stream/plain"} {
			c.must(204, request{"DELETE", "/v1/" + path, "", nil})
		}
		c.must(200, request{"PATCH", "/v1/runs/purged", `{"retainMs":0}`, nil})
		c.must(200, request{"PATCH", "/v1/runs/kept", `{"metadata":{"note":null}}`, nil})
		c.bucket.SetFault(faultybucket.Down)
		c.must(204, request{"DELETE", "/v1/runs/outage", "", nil})
		deadline := time.Now().Add(4 * round)
		if c.status().OldestErasureAt == nil {
			t.Error("the status shows no pending erasure")
		}
		await.Pass(time.Second)
		c.bucket.SetFault(nil)
		leader := c.leader()
		c.Stop(leader)
		c.Open(leader)

		// The status must not say too early that the content is gone.
		await.Value(c.t, "no erasure is pending", c.status, func(s event.ArchiveStatus) bool { return s.OldestErasureAt == nil })
		got := secrets(c)
		if !slices.Equal(slices.Sorted(maps.Keys(got)), []string{"forked", "kept"}) || time.Now().After(deadline) {
			t.Errorf("%s before the limit, the bucket has: %v", time.Until(deadline), got)
		}
		if !strings.Contains(got["kept"], "packs tables") || got["forked"] != "packs" {
			t.Errorf("a run must stay in the tables, and a run that only a fork keeps must leave them: %v", got)
		}
		for _, path := range []string{"/v1/runs/kept/transcript", "/v1/stream/fork"} {
			if a := c.must(200, get(path)); !strings.Contains(a.body, "secret-") {
				t.Errorf("%s: %s", path, a)
			}
		}

		c.must(204, request{"DELETE", "/v1/stream/fork", "", nil})
		await.Pass(4 * round)
		if got := secrets(c); len(got) != 1 || got["kept"] == "" {
			t.Errorf("after the deletion of the fork, the bucket has: %v", got)
		}
	})
}

var secret = regexp.MustCompile(`secret-([a-z]+)-`)

// searcher returns a function that calls [secretsIn] outside of the test's bubble. The Parquet library keeps decoders with
// channels in a global pool.
func searcher(t *testing.T) func(*cluster) map[string]string {
	buckets, results := make(chan map[string][]byte), make(chan map[string]string)
	t.Cleanup(func() { close(buckets) })
	go func() {
		for objects := range buckets {
			found, err := secretsIn(objects)
			if err != nil {
				t.Error(err)
			}
			results <- found
		}
	}()
	return func(c *cluster) map[string]string {
		buckets <- c.bucket.Objects()
		return <-results
	}
}

// secretsIn returns, for the name of each secret in the objects, the folders that have it.
func secretsIn(objects map[string][]byte) (map[string]string, error) {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	found := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		text := decompressed(z, objects[key])
		if strings.HasSuffix(key, ".parquet") {
			if text, err = appendValues(text, objects[key]); err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
		}
		folder := strings.Split(key, "/")[1]
		for _, m := range secret.FindAllSubmatch(text, -1) {
			if name := string(m[1]); !strings.HasSuffix(found[name], folder) {
				found[name] = strings.TrimSpace(found[name] + " " + folder)
			}
		}
	}
	return found, nil
}

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// decompressed returns data and the content of all zstd frames in it, also of frames in frames. It knows no format of
// runlog, so it also finds content that no index leads to.
func decompressed(z *zstd.Decoder, data []byte) []byte {
	text := slices.Clone(data)
	for at := 0; ; at++ {
		next := bytes.Index(data[at:], zstdMagic)
		if next < 0 {
			return text
		}
		at += next
		if z.Reset(bytes.NewReader(data[at:])) == nil {
			content, _ := io.ReadAll(z) // it fails at the bytes after the frame
			text = append(text, decompressed(z, content)...)
		}
	}
}

// appendValues appends all values of a Parquet file, whatever its encoding and compression are.
func appendValues(text, file []byte) ([]byte, error) {
	reader := parquet.NewReader(bytes.NewReader(file))
	defer reader.Close()
	for rows := make([]parquet.Row, 1); ; {
		n, err := reader.ReadRows(rows)
		for _, row := range rows[:n] {
			for _, value := range row {
				text = append(value.AppendBytes(text), '\n')
			}
		}
		if errors.Is(err, io.EOF) {
			return text, nil
		} else if err != nil {
			return text, err
		}
	}
}
