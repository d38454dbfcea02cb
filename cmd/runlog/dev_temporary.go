package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/gateway/web"
	"github.com/runlog/runlog/internal/prices"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/server"
)

// `runlog dev --temporary` runs a single node for a test suite. It has a free port and temporary data, and ends with its parent.

// anyPort lets the system choose a free port. A single node never calls its own Raft address.
const anyPort = "127.0.0.1:0"

// parentEvery is how often a temporary node checks whether its parent still exists.
const parentEvery = 100 * time.Millisecond

// runTemporary runs one node for a test in this process, until ctx is done or the parent process has ended.
func (c *devCmd) runTemporary(ctx context.Context, t *cli.Terminal, priceTable *prices.Table) (err error) {
	signal.Ignore(syscall.SIGPIPE) // if the parent has closed its pipes, the data must still be deleted
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	parent := os.Getppid()
	// When the parent ends, the system gives this process another parent. Stop the node then.
	watching.Go(func() {
		for os.Getppid() == parent && sleep.For(ctx, parentEvery) == nil {
		}
		stop()
	})
	dir, err := os.MkdirTemp("", "runlog-test-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		return err
	}
	defer l.Close()
	// Running the node blocks, so another goroutine prints the address when the node is ready.
	watching.Go(func() {
		url := "http://" + l.Addr().String()
		if !awaitTemporary(ctx, url) {
			return
		}
		if _, err := fmt.Fprintf(t.Out, "ready %s\n", url); err != nil {
			stop() // nobody learns the address
		}
	})
	cfg := c.temporaryConfig(dir, l.Addr().String(), t)
	cfg.Prices = priceTable
	// Skips lets tests move the clock forward.
	return server.RunWithHooks(ctx, cfg, server.Hooks{Listener: l, Skips: true})
}

// temporaryConfig returns the settings of a node for tests: short timeouts, little need for free disk space, and webhooks to this
// machine.
func (c *devCmd) temporaryConfig(dir, addr string, t *cli.Terminal) server.Config {
	return server.Config{
		ID: "test", Dir: dir, HTTPAddr: addr, RaftAddr: anyPort, Bootstrap: []server.Member{{ID: "test", Raft: anyPort, HTTP: addr}},
		MinLease: 50 * time.Millisecond, IndexEvery: time.Second,
		HeartbeatTimeout: 20 * time.Millisecond, ElectionTimeout: time.Second, // the first election begins after one or two heartbeats
		DiskLowBytes: 64 << 20, DiskFullBytes: 32 << 20,
		Origins: c.Origins, WebhookAllow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")},
		Version: web.Version(),
		Logger:  slog.New(slog.NewTextHandler(t.Err, &slog.HandlerOptions{Level: slog.LevelError})),
	}
}

// awaitTemporary waits until a node is ready. It returns false if ctx ends first.
func awaitTemporary(ctx context.Context, url string) bool {
	withoutProxy := http.Transport{DisableKeepAlives: true}
	for ; ctx.Err() == nil; _ = sleep.For(ctx, 2*time.Millisecond) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
		if err != nil {
			return false
		}
		if res, err := withoutProxy.RoundTrip(req); err == nil {
			res.Body.Close()
			if res.StatusCode == http.StatusOK {
				return true
			}
		}
	}
	return false
}
