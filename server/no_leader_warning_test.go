package server

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/raftlog/datadir"
)

// TestOtherAddress: a node that the others know at another address says so, because it will never have a leader.
func TestOtherAddress(t *testing.T) {
	t.Parallel()
	members := []datadir.Member{{ID: "n1", Raft: "a:1"}, {ID: "n2", Raft: "b:1"}}
	for _, c := range []struct {
		at      string
		members int
		warns   bool
	}{{"a:2", 2, true}, {"a:1", 2, false}, {"a:2", 1, false}} {
		var log bytes.Buffer
		reportOtherAddress("n1", c.at, members[:c.members], slog.New(slog.NewTextHandler(&log, nil)))
		if strings.Contains(log.String(), "known=a:1 now="+c.at) != c.warns {
			t.Errorf("%+v: the log has %q", c, log.String())
		}
	}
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
