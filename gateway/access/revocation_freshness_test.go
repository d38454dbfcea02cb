package access

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/response"
)

type noRoots struct{}

func (noRoots) RootKey(string) (ed25519.PublicKey, bool) { return nil, false }

// behind are the keys of a node that lacks a revocation.
type behind struct {
	keyList
	revoked event.KeyID
	leader  <-chan struct{} // closed when there is a leader that responds
	err     error           // of requests to it
}

func (b behind) KeyIndex(ctx context.Context) (uint64, error) {
	select {
	case <-b.leader:
		return 1, b.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}
func (b behind) Applied() uint64 { return 0 }
func (b behind) WaitApplied(context.Context, uint64) error {
	delete(b.keyList, b.revoked)
	return nil
}

// A node that was stopped when a key was revoked does not accept the key after its start. Without a leader it has only its
// old keys: then it serves reads, and writes wait.
func TestKeysRevokedWhileTheNodeWasStopped(t *testing.T) {
	t.Parallel()
	prefix := "acme:"
	for name, c := range map[string]struct {
		led         bool
		catchUp     error
		read, write error
	}{
		"led":              {led: true, read: errInvalid, write: errInvalid},
		"behind":           {led: true, catchUp: response.ErrUnavailable, read: response.ErrUnavailable, write: response.ErrUnavailable},
		"without a leader": {catchUp: response.ErrUnavailable, write: response.ErrUnavailable},
		"led meanwhile":    {write: errInvalid},
	} {
		key := accesskey.New()
		keys := keyList{key.ID: {ID: key.ID, Halves: []command.KeyHalf{{Public: key.Public()}}, Grants: []event.Grant{{May: []event.Verb{event.MayDelete}, Prefix: &prefix}}}}
		k := New(Config{Roots: noRoots{}})
		leader := make(chan struct{})
		elected := sync.OnceFunc(func() { close(leader) })
		if name != "led meanwhile" {
			elected()
		}
		node := Node{Keys: behind{keys, key.ID, leader, c.catchUp}, Led: func() bool { return c.led }}
		if err := k.Open(node, prometheus.NewRegistry()); err != nil {
			t.Fatal(err)
		}
		gc, _ := gin.CreateTestContext(httptest.NewRecorder())
		gc.Request = httptest.NewRequestWithContext(t.Context(), "DELETE", "/v1/runs/acme:r", nil)
		gc.Request.Header.Set("Authorization", "Bearer "+key.Text())
		began := false
		err := k.Serve(gc, "test", Anybody, func(c *gin.Context) error {
			began = true
			elected()
			_, err := Of(c.Request.Context()).Command(c.Request.Context(), command.DeleteRun{Run: "acme:r"})
			return err
		})
		if began != (c.read == nil) || !errors.Is(err, c.write) {
			t.Errorf("%s: the request began: %v; %v", name, began, err)
		}
	}
}
