package client_test

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// Another node may still have its copy of a run whose pack is damaged. So the client asks each node, but only once.
func TestArchiveDamaged(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	damaged := func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		refuse(http.StatusInternalServerError, event.CodeArchiveDamaged, nil)(w, r)
	}
	c := newClient(t, serve(t, damaged), serve(t, damaged))
	check := func(what string, err error) {
		t.Helper()
		n := asked.Swap(0)
		if n != 2 || !errors.Is(err, event.ErrArchiveDamaged) || errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("%s: %d requests, %v", what, n, err)
		}
	}
	_, err := c.Run(t.Context(), "r", client.View{})
	check("read", err)
	_, err = c.Retain(t.Context(), "r", nil)
	check("patch", err)
	for _, err = range c.Tail(t.Context(), "r", 0) {
	}
	check("tail", err)

	c = newClient(t, serve(t, damaged), serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"runId":"r"}`) }))
	if run, err := c.Run(t.Context(), "r", client.View{}); err != nil || run.RunID != "r" {
		t.Errorf("one node has a copy: %+v, %v", run, err)
	}
}

func TestSetArchiveFails(t *testing.T) {
	t.Parallel()
	for _, f := range []struct {
		status int
		code   string
		want   error
	}{
		{http.StatusConflict, event.CodeArchiveMismatch, event.ErrArchiveMismatch},
		{http.StatusServiceUnavailable, event.CodeArchiveUnavailable, event.ErrArchiveUnavailable},
	} {
		c := newClient(t, serve(t, refuse(f.status, f.code, nil)))
		_, err := c.SetArchive(t.Context(), event.ArchiveChange{Enabled: new(true)})
		if !errors.Is(err, f.want) || errors.Is(err, event.ErrArchiveDamaged) || errors.Is(err, client.ErrUnavailable) {
			t.Errorf("%s: %v", f.code, err)
		}
	}
}
