package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/front"
)

// runlog host has two processes. The parent holds the port, and passes each connection on to its child, the worker, through a
// Unix socket that the worker inherits (the "handoff"). The worker runs the agent. This file is the worker's main function.

// inheritedFile is the number of the first file that a process inherits in addition to the standard ones.
const inheritedFile = 3

// drainWithin is how long running turns have to finish when the host must stop.
const drainWithin = 10 * time.Second

// responseGracePeriod is how long the streams have to tell clients how their prompts ended.
const responseGracePeriod = 200 * time.Millisecond

// Work is the worker process. It runs the agent until ctx is done or the parent has ended. It sets cfg.Sweep
// and cfg.Start.
func Work(ctx context.Context, cfg acphost.Config) error {
	listener, err := front.Listen(os.NewFile(inheritedFile, "handoff"))
	if err != nil {
		return fmt.Errorf("a worker is started by runlog host: %w", err)
	}
	// Commands of the agent can outlive it. Become their parent, in order to reap and kill them.
	adoptOrphans()
	// The reaping of orphaned processes must continue after ctx has ended, while the running turns finish.
	working, stopReaping := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReaping()
	// The host calls Sweep each time the agent's process has ended, and Start to start that process.
	cfg.Sweep, cfg.Start = endChildren, collectOrphans(working)
	h, err := acphost.New(cfg)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: h.Handler(), ErrorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelWarn)}
	// Serve returns when the socket to the parent is closed.
	parentGone := make(chan error, 1)
	go func() { parentGone <- server.Serve(listener) }()
	select {
	case <-ctx.Done():
		drain, endDrain := context.WithTimeout(context.Background(), drainWithin)
		defer endDrain()
		go func() {
			select {
			case <-parentGone: // the parent ended without waiting, for example after a second Ctrl-C
				endDrain()
			case <-drain.Done():
			}
		}()
		h.Drain(drain)
		time.Sleep(responseGracePeriod)
		err = nil
	case err = <-parentGone:
		err = fmt.Errorf("the parent process ended: %w", err)
	}
	h.Close()
	endChildren()
	if closed := server.Close(); closed != nil {
		err = errors.Join(err, closed)
	}
	return err
}
