package server_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/server"
)

// TestRun: a node with only the required fields serves clients, stops without an error, and has its data at the next
// start in the same process.
func TestRun(t *testing.T) {
	t.Parallel()
	me := server.Member{ID: "n1"}
	for _, addr := range []*string{&me.HTTP, &me.Raft} {
		var err error
		if *addr, err = freeport.Addr(); err != nil {
			t.Fatal(err)
		}
	}
	cfg := server.Config{ID: me.ID, Dir: t.TempDir(), HTTPAddr: me.HTTP, RaftAddr: me.Raft, Bootstrap: []server.Member{me}}
	cl, err := client.New(client.Config{Servers: []string{"http://" + me.HTTP}, RetryFor: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	for start := range 2 {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { defer stop(); ended <- server.Run(ctx, cfg) }()
		if start == 0 {
			_, err = cl.CreateRun(ctx, client.NewRun{RunID: "r"})
		} else {
			_, err = cl.Run(ctx, "r", client.View{Linearizable: true})
		}
		stop()
		if stopped := <-ended; err != nil || stopped != nil {
			t.Fatalf("start %d: the request: %v; the node: %v", start, err, stopped)
		}
	}
}

// TestWrongConfig: a node does not start if its configuration is incomplete or would open it by mistake.
func TestWrongConfig(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*server.Config){
		"are required":      func(c *server.Config) { c.ID = "" },
		"Security.Insecure": func(c *server.Config) { c.HTTPAddr = ":0" },
		"other machines":    func(c *server.Config) { c.RaftAddr = "0.0.0.0:0" },
		"DebugAddr":         func(c *server.Config) { c.DebugAddr = ":0" },
		"Join and Boot":     func(c *server.Config) { c.Join, c.Bootstrap = []string{"x"}, make([]server.Member, 1) },
	} {
		cfg := server.Config{ID: "n1", Dir: t.TempDir(), HTTPAddr: "127.0.0.1:0", RaftAddr: "127.0.0.1:0"}
		change(&cfg)
		ctx, stop := context.WithCancel(t.Context())
		stop()
		if err := server.Run(ctx, cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
