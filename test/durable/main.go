package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/runlog/runlog/internal/test/localnode"
)

type options struct {
	dir           string // this folder
	reference     bool
	subscriptions bool
	only          string
	filter        string
	kills         int
	flags         string
}

func main() {
	var o options
	flag.StringVar(&o.dir, "dir", ".", "the `folder` of this command")
	flag.BoolVar(&o.reference, "reference", false, "run the suite against the reference server instead")
	flag.BoolVar(&o.subscriptions, "subscriptions", false, "with the suite's tests of subscriptions")
	flag.StringVar(&o.only, "only", "", "one `part`: node, balancer or client")
	flag.StringVar(&o.filter, "t", "", "only tests whose names match the `pattern`; nothing is counted then")
	flag.IntVar(&o.kills, "kills", 8, "how many leaders are killed under a producer")
	flag.StringVar(&o.flags, "flags", "", "more `flags` for each node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "durable:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	temp, err := os.MkdirTemp("", "runlog-durable-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	if o.reference {
		return runReference(ctx, o, temp)
	}
	defer localnode.Discard()
	// The suite's requests have the origin example.com.
	flags := append([]string{"--long-poll", "2s", "--stream-window", "2s", "--origins", "https://example.com"}, strings.Fields(o.flags)...)
	if o.subscriptions {
		flags = append(flags, "--webhook-allow", "127.0.0.0/8") // the suite receives webhooks on loopback
	}
	return runParts(ctx, o, temp, flags)
}

// runParts runs the requested parts. It continues after a part that failed.
//
// The suite mostly waits, so its two runs are at the same time. Each has its own cluster, because the suite makes the
// names of streams from the time. The tests of the client come afterwards: they keep the processors busy, and the suite's
// tests of expiry allow a delay of only half a second.
func runParts(ctx context.Context, o options, temp string, flags []string) error {
	wanted := func(part string) bool { return (o.only == "" || o.only == part) && ctx.Err() == nil }
	var suites sync.WaitGroup
	var ofNode, ofBalancer, ofClient error
	if wanted("node") {
		suites.Go(func() {
			ofNode = withCluster(filepath.Join(temp, "node"), flags, func(c *localnode.Cluster, _ *balancer) error {
				s := suiteRun{name: "one node of three", url: c.Nodes[1].URL(), subscriptions: o.subscriptions, filter: o.filter}
				return s.run(ctx, o.dir, c.Dir)
			})
		})
	}
	if wanted("balancer") {
		suites.Go(func() {
			ofBalancer = withCluster(filepath.Join(temp, "balancer"), flags, func(c *localnode.Cluster, b *balancer) error {
				s := suiteRun{name: "a load balancer over three nodes", url: b.url(), anew: true, subscriptions: o.subscriptions, filter: o.filter}
				err := s.run(ctx, o.dir, c.Dir)
				fmt.Printf("connections by node: %d\n", b.counts())
				return err
			})
		})
	}
	suites.Wait()
	if wanted("client") {
		ofClient = withCluster(filepath.Join(temp, "client"), flags, func(c *localnode.Cluster, b *balancer) error {
			return runClient(ctx, o, c, b)
		})
	}
	return cmp.Or(errors.Join(ofNode, ofBalancer, ofClient), context.Cause(ctx))
}

// runClient runs the tests that use the published client.
func runClient(ctx context.Context, o options, c *localnode.Cluster, b *balancer) error {
	fmt.Printf("\n== the published client\n")
	k, err := serveControl(c)
	if err != nil {
		return err
	}
	defer k.close()
	args := []string{"--test", "--test-reporter=spec", "--test-concurrency=1"}
	if o.filter != "" {
		args = append(args, "--test-name-pattern="+o.filter)
	}
	files, err := filepath.Glob(filepath.Join(o.dir, "client", "*.test.mjs"))
	if err != nil {
		return err
	}
	for _, f := range files {
		args = append(args, filepath.Join("client", filepath.Base(f)))
	}
	cmd := node(ctx, o.dir, args...)
	cmd.Env = append(os.Environ(), "RUNLOG_NODES="+c.Servers(), "RUNLOG_BALANCER="+b.url(), "RUNLOG_CONTROL="+k.url(),
		fmt.Sprintf("RUNLOG_KILLS=%d", o.kills))
	return cmd.Run()
}

// node returns a command of Node.js that ends with ctx.
func node(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "node", args...)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 5 * time.Second
	return cmd
}

// runReference runs the suite with the reference server. This shows that the test program works.
func runReference(ctx context.Context, o options, temp string) error {
	cmd := node(ctx, o.dir, "reference.mjs", filepath.Join(temp, "reference"))
	cmd.Stdout = nil
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		in.Close()
		_ = cmd.Wait() // the process was stopped on purpose
	}()
	r := bufio.NewReader(out)
	url, err := r.ReadString('\n')
	if err != nil {
		return fmt.Errorf("the reference server did not start: %w", err)
	}
	go io.Copy(io.Discard, r)
	s := suiteRun{name: "the reference server", url: strings.TrimSpace(url), filter: o.filter, fails: referenceFails}
	return s.run(ctx, o.dir, temp)
}
