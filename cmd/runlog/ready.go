package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/sleep"
)

// readyCmd asks nodes whether they can serve requests. It is for health checks of containers and for scripts.
type readyCmd struct {
	Server []string      `help:"URLs of the nodes. All of them must be ready." type:"node" placeholder:"URL" default:"http://127.0.0.1:4437"`
	Live   bool          `help:"Only ask whether the process answers. A node that fails this must be restarted."`
	Wait   time.Duration `help:"How long to wait until the nodes are ready." default:"0s"`
}

// readyPatience limits how long one node may take to answer.
const readyPatience = 3 * time.Second

// Run returns an error that says which node is not ready.
func (c *readyCmd) Run(ctx context.Context) error {
	path := "/readyz"
	if c.Live {
		path = "/healthz"
	}
	for end := time.Now().Add(c.Wait); ; {
		var errs []error
		for _, server := range c.Server {
			errs = append(errs, answers(ctx, strings.TrimSuffix(server, "/")+path))
		}
		err := errors.Join(errs...)
		if err == nil || !time.Now().Before(end) {
			return err
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

// answers returns an error unless a GET of url returns 200.
func answers(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, readyPatience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return cli.UsageError(err.Error())
	}
	resp, err := http.DefaultClient.Do(req)
	const secured = ". A secure node answers health checks at its --metrics-addr"
	if err != nil && cli.Distrust(err) != "" {
		return errors.New(err.Error() + secured)
	}
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode == http.StatusBadRequest { // HTTP without TLS
		return fmt.Errorf("%s answers %s%s", url, resp.Status, secured)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", url, resp.Status)
	}
	return nil
}
