//go:build e2e

package archive_test

import (
	"errors"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
)

// The client gives up before a node's own limit for the bucket is reached.
func TestClientLearnsThatTheBucketHangs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.end("a")
		c.on(0)
		c.awaitDropped()
		c.bucket.SetFault(faultybucket.Hang)
		for _, servers := range [][]string{c.URLs(), c.URLs()[:1]} {
			cl, err := client.New(client.Config{Servers: servers, HTTPClient: c.HTTP})
			must(t, err)
			for name, read := range map[string]func() error{
				"run":    func() error { _, err := cl.Run(t.Context(), "a", client.View{}); return err },
				"retain": func() error { _, err := cl.Retain(t.Context(), "a", nil); return err },
				"thread": func() error { _, err := cl.Thread(t.Context(), "a", client.ThreadQuery{}); return err },
				"tail": func() (err error) {
					for _, err = range cl.Tail(t.Context(), "a", 0) {
					}
					return err
				},
			} {
				if err := read(); !errors.Is(err, event.ErrArchiveUnavailable) {
					t.Errorf("%s with %d servers: %v", name, len(servers), err)
				}
				await.Pass(20 * time.Second) // the nodes forget that the bucket hangs
			}
		}
	})
}
