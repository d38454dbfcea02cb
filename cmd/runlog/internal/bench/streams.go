package bench

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/internal/sleep"
)

// streamsCmd measures appends with Durable Streams, an open HTTP protocol. It uses only what every server of the protocol
// supports. Each stream has one writer, which sends its next message when the previous one is acknowledged.
type streamsCmd struct {
	URL      []string      `name:"url" help:"The servers. The streams are distributed over them. Default: ${default}." default:"http://127.0.0.1:4437" placeholder:"URL"`
	Streams  []int         `help:"How many streams, one measurement each. Default: ${default}." default:"1,16,64" placeholder:"N"`
	Size     int           `help:"Bytes of a message's JSON." default:"256"`
	Duration time.Duration `help:"How long each measurement takes." default:"3s"`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text, or json with one measurement per line."`
}

// Validate rejects values with which nothing would be measured.
func (c *streamsCmd) Validate() error {
	for _, n := range c.Streams {
		if n < 1 {
			return notPositiveError("streams")
		}
	}
	return cmp.Or(requirePositive("duration", int(c.Duration)), checkSize("size", c.Size))
}

// Run measures once for each number of streams.
func (c *streamsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	for _, n := range c.Streams {
		r, err := c.measure(ctx, n)
		if err != nil {
			return err
		}
		if c.Output == "json" {
			if err := cli.PrintJSONLine(t.Out, r); err != nil {
				return err
			}
		} else {
			fmt.Fprintf(t.Out, "streams append size=%d  streams=%-4d %8.0f/s  p50=%-9s p99=%-9s errors=%d busy=%.2f\n",
				c.Size, n, r.PerSecond, r.P50.Round(time.Microsecond), r.P99.Round(time.Microsecond), r.Errors, r.BusyCores)
			if r.FirstErr != "" {
				fmt.Fprintf(t.Err, "first error: %s\n", cli.OneLine(r.FirstErr))
			}
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (c *streamsCmd) measure(ctx context.Context, streams int) (load.Result, error) {
	prefix, body := benchPrefix(), []byte(`"`+filler(c.Size-2)+`"`)
	ops := make([]load.Op, streams)
	for i := range ops {
		addr := hostPort(c.URL[i%len(c.URL)])
		path := fmt.Sprintf("/v1/stream/%s-%d", prefix, i)
		if err := c.begin(ctx, "http://"+addr+path, body); err != nil {
			return load.Result{}, err
		}
		conn, err := load.Dial(addr)
		if err != nil {
			return load.Result{}, err
		}
		defer conn.Close()
		request := load.Request("POST", addr, path, jsonHeader, body)
		// text is the part of request between the body's quotes. So randomText gives each request a new message, in place.
		text := request[len(request)-len(body)+1 : len(request)-1]
		ops[i] = func() error {
			randomText(text)
			return conn.Do(request)
		}
	}
	return load.Run(ctx, ops, c.Duration), nil
}

// begin creates a stream and appends its first message. Some servers respond before the new stream accepts
// messages, so this can take several attempts. It is not measured.
func (c *streamsCmd) begin(ctx context.Context, url string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	if status, err := sendJSON(ctx, http.MethodPut, url, nil); err != nil || status != http.StatusCreated {
		return fmt.Errorf("create %s: status %d, %v", url, status, err)
	}
	for {
		status, err := sendJSON(ctx, http.MethodPost, url, body)
		if err != nil {
			return fmt.Errorf("append to %s: %w", url, err)
		}
		if status/100 == 2 {
			return nil
		}
		if status == http.StatusRequestEntityTooLarge {
			return fmt.Errorf("append to %s: status %d: --size is too large for this server", url, status)
		}
		if sleep.For(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("append to %s: status %d", url, status)
		}
	}
}

func sendJSON(ctx context.Context, method, url string, body []byte) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}
