package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/runlog/runlog/host"
	"github.com/runlog/runlog/host/front"
)

// inheritedFile is the number of the first file that a process inherits in addition to the standard ones.
const inheritedFile = 3

// drainWithin is how long running turns have to finish when the host must stop.
const drainWithin = 10 * time.Second

// responseGracePeriod is how long the streams have to tell clients how their prompts ended.
const responseGracePeriod = 200 * time.Millisecond

// Work is the worker process. It runs the agent until ctx is done or the parent has ended. It sets cfg.Sweep
// and cfg.Start.
func Work(ctx context.Context, cfg host.Config) error {
	listener, err := front.Listen(os.NewFile(inheritedFile, "handoff"))
	if err != nil {
		return fmt.Errorf("a worker is started by runlog host: %w", err)
	}
	adoptOrphans()
	// The reaping of orphaned processes must continue after ctx has ended, while the running turns finish.
	working, done := context.WithCancel(context.WithoutCancel(ctx))
	defer done()
	cfg.Sweep, cfg.Start = endChildren, collectOrphans(working)
	h, err := host.New(cfg)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: h.Handler(), ErrorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelWarn)}
	lost := make(chan error, 1)
	go func() { lost <- server.Serve(listener) }()
	select {
	case <-ctx.Done():
		drain, done := context.WithTimeout(context.Background(), drainWithin)
		defer done()
		go func() {
			select {
			case <-lost: // the parent ended without waiting, for example after a second Ctrl-C
				done()
			case <-drain.Done():
			}
		}()
		h.Drain(drain)
		time.Sleep(responseGracePeriod)
		err = nil
	case err = <-lost:
		err = fmt.Errorf("the parent process ended: %w", err)
	}
	h.Close()
	endChildren()
	if closed := server.Close(); closed != nil {
		err = errors.Join(err, closed)
	}
	return err
}
