//go:build e2e

package archive_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// checkSearch checks that each node finds one run by its text, and counts all.
func (c *cluster) checkSearch(run string) {
	c.Helper()
	c.Settle()
	for i := range 3 {
		page, stats := c.Must(200, i, "GET", "/v1/search?q="+run, ""), c.Must(200, i, "GET", "/v1/stats?since=0", "")
		if !strings.Contains(page, `"runId":"`+run+`"`) || !strings.Contains(page, `"archivedRuns":0`) || !strings.Contains(stats, `"archivedRuns":0`) {
			c.Errorf("node %d answers %s and %s", i, page, stats)
		}
	}
}

// indexedText returns the intact catalogs in the bucket as one text.
func (c *cluster) indexedText() (text []byte) {
	objects := c.bucket.Objects()
	for _, key := range c.keys(index.Folder) {
		if _, err := index.Parse(objects[key]); err == nil {
			text = append(text, objects[key]...)
		}
	}
	return text
}

func TestTheIndexOfAPack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), 10*time.Second, func(_ int, cfg *testcluster.Config) { cfg.IndexEvery, cfg.IndexBytes = time.Second, 1 })
		indexed := func() bool { return bytes.Contains(c.indexedText(), []byte("kept")) }
		c.end("kept", "secret")
		c.on(0)
		c.awaitDropped()
		await.Pass(15 * time.Second) // the nodes drop their words
		c.checkSearch("kept")
		for _, content := range [][]byte{[]byte("damaged"), nil} {
			c.bucket.SetObject(c.keys(index.Folder)[0], content)
			c.checkSearch("kept")
			await.Until(c, "the leader has written the index again", indexed)
		}

		c.delete("secret")
		c.awaitErased()
		if await.Until(c, "the new pack has its index", indexed); bytes.Contains(c.indexedText(), []byte("secret")) || len(c.keys(index.Folder)) != 1 {
			t.Errorf("after the erasure, the bucket has %v", c.keys(index.Folder))
		}
		c.checkSearch("kept")
		c.verify()
	})
}
