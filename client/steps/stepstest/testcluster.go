package stepstest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

const (
	// longestSkip is the most that one skip can move the time.
	longestSkip = event.MaxStartMs * time.Millisecond
	// nodeWithin limits the start and the end of a node, and each request of the tests' own clients. Test machines can be busy.
	nodeWithin = time.Minute
)

// Cluster is one real node with a free port and temporary data. Many can run at once.
type Cluster struct {
	URL    string
	Client *client.Client

	t     testing.TB
	http  *http.Client
	hosts sync.WaitGroup
	life  context.Context // of the hosts
	stop  func()
}

// NewCluster starts a node. The node stops when the test ends, and also if the test's process is killed.
// It needs the real clock, so it fails inside a bubble of testing/synctest.
func NewCluster(t testing.TB) *Cluster {
	t.Helper()
	began := time.Now()
	url, endNode, err := startNode(cmp.Or(os.Getenv("RUNLOG_BINARY"), "runlog"))
	if err != nil {
		t.Fatalf("stepstest: %v", err)
	}
	if time.Since(began) == 0 {
		// No time has passed during the start of a process, so the clock is a fake one.
		endNode()
		t.Fatal("stepstest: the clock is frozen, as in testing/synctest. Hosts need real timers. Move the time with Cluster.Skip")
	}
	life, endHosts := context.WithCancel(context.Background())
	c := &Cluster{URL: url, t: t, life: life, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	c.stop = sync.OnceFunc(func() {
		endHosts()
		c.hosts.Wait()
		c.http.CloseIdleConnections()
		endNode()
	})
	t.Cleanup(c.stop)
	if c.Client, err = client.New(client.Config{Servers: []string{url}, HTTPClient: c.http, RetryFor: nodeWithin}); err != nil {
		t.Fatalf("stepstest: %v", err)
	}
	return c
}

// startNode returns when the node is ready. end stops it, and waits until its data is deleted.
func startNode(binary string) (url string, end func(), err error) {
	ctx, interrupt := context.WithCancel(context.Background())
	var problems bytes.Buffer
	cmd := exec.CommandContext(ctx, binary, "dev", "--temporary")
	cmd.Stderr, cmd.WaitDelay = &problems, nodeWithin
	cmd.Cancel = func() error {
		if cmd.Process.Signal(os.Interrupt) != nil { // Windows has no signals
			return cmd.Process.Kill()
		}
		return nil
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		interrupt()
		return "", nil, fmt.Errorf("cannot start runlog: %w. Put the program on the PATH, or set RUNLOG_BINARY to its file. "+
			"Each release has it, and `go install ./cmd/runlog` builds it in a clone of runlog", err)
	}
	end = func() {
		interrupt()
		_ = cmd.Wait() // it reports the interrupt
	}
	defer time.AfterFunc(nodeWithin, interrupt).Stop()
	// The node prints "ready URL" when it accepts requests.
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if url, ok := strings.CutPrefix(lines.Text(), "ready "); ok {
			return url, end, nil
		}
	}
	end()
	return "", nil, fmt.Errorf("`%s dev --temporary` has not become ready. It needs a version of runlog with that flag.\n%s", binary, &problems)
}

// Serve runs [steps.Host.Serve] in the background, until the cluster stops or stop is called. stop releases the runs of the
// host, and waits for its end. Warnings go to the output of the test, unless the host has a Logger.
func (c *Cluster) Serve(h steps.Host, agent steps.Agent) (stop func()) {
	ctx, cancel := context.WithCancel(c.life)
	h.Logger = cmp.Or(h.Logger, c.logger())
	ended := make(chan struct{})
	c.hosts.Go(func() {
		defer close(ended)
		if err := h.Serve(ctx, c.Client, agent); err != nil {
			c.t.Errorf("stepstest: Serve: %v", err)
		}
	})
	return func() {
		cancel()
		<-ended
	}
}

func (c *Cluster) logger() *slog.Logger { return slog.New(slog.NewTextHandler(c.t.Output(), nil)) }

// Skip moves the cluster's time on, by up to 400 days. It first waits until the hosts have stored the waits that they have
// begun, so a test needs no sleep. If a step still runs after ten seconds, it jumps and logs a warning.
// Call it from the goroutine of the test.
//
// Sleeps, delays between attempts, start times, schedules, timeouts of runs and calls, and the expiry of interrupts become due.
// That includes the waits during which a host keeps its run. Leases, takeover windows, [steps.WithTimeout] and the deadlines of
// contexts use the real time.
//
// The time moves in one jump. A sleep that begins after it needs another skip.
func (c *Cluster) Skip(d time.Duration) {
	c.t.Helper()
	if err := c.skip(d); err != nil {
		c.t.Fatalf("stepstest: skip %v: %v", d, err)
	}
}

// skip sends its request only once, because a second one would skip again.
func (c *Cluster) skip(d time.Duration) error {
	if d < 0 || d > longestSkip {
		return errors.New("the time must be from 0 to 400 days")
	}
	ctx, cancel := context.WithTimeout(c.life, nodeWithin)
	defer cancel()
	body := fmt.Sprintf(`{"ms":%d}`, (d + time.Millisecond - 1).Milliseconds()) // rounded up
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+"/v1/test/skip", strings.NewReader(body))
	if err != nil {
		return err
	}
	res, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	response, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", res.Status, response)
	}
	if err != nil {
		return err
	}
	var skipped struct{ Warning string }
	if err := json.Unmarshal(response, &skipped); err != nil {
		return err
	}
	if skipped.Warning != "" {
		c.t.Logf("stepstest: %s", skipped.Warning)
	}
	return nil
}

// Stop ends the hosts of [Cluster.Serve] and the node before the test ends. It may be called twice.
func (c *Cluster) Stop() { c.stop() }
