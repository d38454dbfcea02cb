package server

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/raftlog/datadir"
)

// TestOtherAddress: a node that the others know at another address says so, because it will never have a leader.
func TestOtherAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		asked := 0
		led := func() bool { asked++; return asked > 1 }
		reportNoLeader(t.Context(), "n1", "a:2", []datadir.Member{{ID: "n1", Raft: "a:1"}}, led, slog.New(slog.NewTextHandler(&log, nil)))
		if !strings.Contains(log.String(), "known=a:1 now=a:2") {
			t.Errorf("the log has %q", log.String())
		}
	})
}

// TestUnreachable: exactly the members that accept no connection are returned.
func TestUnreachable(t *testing.T) {
	t.Parallel()
	up, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer up.Close()
	gone, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	got := unreachable(t.Context(), "n1", []datadir.Member{{ID: "n1", Raft: gone}, {ID: "n2", Raft: up.Addr().String()}, {ID: "n3", Raft: gone}})
	if want := fmt.Sprintf("[n3 (%s)]", gone); fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}
