package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"

	"github.com/runlog/runlog/internal/test/localnode"
)

// withCluster calls use with three new nodes in the new directory dir, and with a load balancer over them.
func withCluster(dir string, flags []string, use func(*localnode.Cluster, *balancer) error) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return new(trial).run(func(t *trial) error {
		c := localnode.NewCluster(t, dir, 3, flags...)
		c.Start()
		var backends []string
		for _, n := range c.Nodes {
			backends = append(backends, n.HTTP)
		}
		b, err := balance(backends)
		if err != nil {
			return err
		}
		defer b.close()
		return use(c, b)
	})
}

// trial is for a cluster in this program what testing.T is in a test.
type trial struct {
	mu       sync.Mutex
	err      error
	cleanups []func()
}

// run calls f and then the cleanups, and returns all failures.
func (t *trial) run(f func(*trial) error) error {
	var own sync.WaitGroup // Fatalf ends the goroutine
	own.Go(func() { t.fail(f(t)) })
	own.Wait()
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
	return t.fail(nil)
}

// fail adds err to the failures, and returns all of them.
func (t *trial) fail(err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = errors.Join(t.err, err)
	return t.err
}

func (t *trial) Helper()                           {}
func (t *trial) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }
func (t *trial) Failed() bool                      { return t.fail(nil) != nil }
func (t *trial) Logf(format string, args ...any)   { fmt.Fprintf(os.Stderr, format+"\n", args...) }
func (t *trial) Errorf(format string, args ...any) { t.fail(fmt.Errorf(format, args...)) }

func (t *trial) Fatalf(format string, args ...any) {
	t.Errorf(format, args...)
	runtime.Goexit()
}
