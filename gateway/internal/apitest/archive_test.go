package apitest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway"
)

// testArchive only keeps its setting.
type testArchive struct {
	mu     sync.Mutex
	status event.ArchiveStatus
	err    error // of Set
}

func (a *testArchive) Status(context.Context) (event.ArchiveStatus, error) { return a.Local(), nil }

func (a *testArchive) Local() event.ArchiveStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

func (a *testArchive) Set(_ context.Context, c event.ArchiveChange) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err == nil {
		a.status.ArchiveSetting = a.status.With(c)
	}
	return a.err
}

func TestArchiveSetting(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, c := range [][2]string{
		{`{"enabled":true,"keepLocalMs":5}`, `{"enabled":true,"keepLocalMs":5,`},
		{`{"keepLocalMs":-1}`, `{"enabled":true,"keepLocalMs":-1,`},
		{`{"enabled":false,"keepLocalMs":null}`, `{"enabled":false,"keepLocalMs":-1,`},
		{`{"enabled":true,"keepLocalMs":0,"takeOver":true}`, `{"enabled":true,"keepLocalMs":0,`},
	} {
		put, get := h.must(200, "PUT", "/v1/cluster/archive", c[0]), h.must(200, "GET", "/v1/cluster/archive", "")
		if !strings.HasPrefix(string(put.body), c[1]) || put.String() != get.String() {
			t.Errorf("%s: PUT %s, GET %s", c[0], put, get)
		}
	}
	for _, body := range []string{
		`{}`, `{"enable":true}`, `{"enabled":"true"}`, `{"enabled":true,"keep_local_ms":1}`, `{"keepLocalMs":-2}`,
		`{"keepLocalMs":"24h"}`, `{"takeOver":true}`, `{"enabled":false,"takeOver":true}`,
		`{"enabled":true,"keepLocal":-1}`, `{"enable":false,"keepLocalMs":1}`, `{"enabled":true,"enabled":false}`,
	} {
		h.must(400, "PUT", "/v1/cluster/archive", body)
	}
}

// An operator learns why the archive cannot be switched on.
func TestArchiveSettingFails(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err    error
		status int
		want   string
	}{
		{&event.ArchiveMismatch{Node: "n2", Reason: "it has none"}, 409, `it has none","code":"archive_mismatch","node":"n2"}`},
		{fmt.Errorf("%w: no such bucket", event.ErrArchiveUnavailable), 503, `no such bucket","code":"archive_unavailable"}`},
	} {
		h := start(t, func(cfg *gateway.Config) { cfg.Archive = &testArchive{err: c.err} })
		if r := h.must(c.status, "PUT", "/v1/cluster/archive", `{"enabled":true}`); !strings.HasSuffix(string(r.body), c.want) {
			t.Errorf("%v: %s", c.err, r)
		}
	}
}

// withoutArchive is a node that cannot read the terminal events of its runs.
type withoutArchive struct{ *testNode }

func (withoutArchive) Run(context.Context, event.RunID) (event.Run, error) {
	return event.Run{}, event.ErrArchiveDamaged
}

// The node finds the thread of a run without its events. So a ticket for a thread can delete a run whose pack is lost.
func TestAccessNeedsNoArchive(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root), func(cfg *gateway.Config) { cfg.Reader = withoutArchive{cfg.Reader.(*testNode)} })
	ticket := []string{"Authorization", "Bearer " + ticketOf(t, root, `[{"may":["read","write","create","delete"],"thread":"t"}]`)}
	h.must(200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED","threadId":"t"},{"type":"RUN_FINISHED"}]`, "Authorization", "Bearer "+root.Text())
	h.must(500, "GET", "/v1/runs/r", "", ticket...)
	h.must(204, "DELETE", "/v1/runs/r", "", ticket...)
}

func TestArchiveMetrics(t *testing.T) {
	t.Parallel()
	archive := &testArchive{status: event.ArchiveStatus{
		ArchiveSetting: event.ArchiveSetting{Enabled: true, KeepLocalMs: -1},
		BackupLagMs:    1500, BaseAt: new(event.Time(7000)), WaitingRuns: 3, Problem: event.CodeArchiveConflict,
	}}
	text := string(start(t, func(cfg *gateway.Config) { cfg.Archive = archive }).must(200, "GET", "/metrics", "").body)
	for _, line := range []string{
		"enabled 1", "keep_local_seconds -1", "backup_lag_seconds 1.5", "base_timestamp_seconds 7", "waiting_runs 3",
		"oldest_erasure_timestamp_seconds 0", `problem{code="archive_conflict"} 1`, `problem{code="archive_damaged"} 0`,
	} {
		if !strings.Contains(text, "\nrunlog_archive_"+line+"\n") {
			t.Errorf("no line runlog_archive_%s", line)
		}
	}
}
