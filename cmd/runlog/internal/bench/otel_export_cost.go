package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
)

// tracesCmd measures what the export of OpenTelemetry traces costs. It puts the load of [sustainedCmd] on two new clusters, one
// after the other. The second one exports its runs as traces, to a collector that only counts bytes.
type tracesCmd struct{ sustainedCmd }

// tracesPoint is the JSON of the measurement.
type tracesPoint struct {
	Off sustainedPoint `json:"off"`
	On  sustainedPoint `json:"on"`
	// Share is the number of runs with the export, divided by the number without it.
	Share float64 `json:"share"`
	// Bytes is what the collector has got during the load.
	Bytes int64 `json:"bytes"`
}

// Run measures both clusters and prints the comparison.
func (c *tracesCmd) Run(ctx context.Context, t *cli.Terminal) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	var received atomic.Int64
	collector := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body) // an error needs no handling, because the node then repeats the request
		received.Add(n)
	})}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer collector.Close()
	serving.Go(func() { _ = collector.Serve(listener) }) // it ends with Close

	var p tracesPoint
	if p.Off, err = c.measureCluster(ctx, t, ""); err != nil {
		return err
	}
	if p.On, err = c.measureCluster(ctx, t, "http://"+listener.Addr().String()); err != nil {
		return err
	}
	p.Share, p.Bytes = float64(p.On.Runs)/float64(max(p.Off.Runs, 1)), received.Load()
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	fmt.Fprintf(t.Out, "export off: %s\nexport on:  %s\n", c.summary(p.Off), c.summary(p.On))
	fmt.Fprintf(t.Out, "with the export: %.1f %% of the runs. The collector got %d bytes for each run\n", 100*p.Share, p.Bytes/max(p.On.Runs, 1))
	if first := cmp.Or(p.Off.FirstErr, p.On.FirstErr); first != "" {
		fmt.Fprintf(t.Err, "first error: %s\n", cli.OneLine(first))
	}
	return nil
}

// measureCluster measures one cluster, and removes its data.
func (c *tracesCmd) measureCluster(ctx context.Context, t *cli.Terminal, collector string) (p sustainedPoint, err error) {
	if c.Data != "" {
		if err := os.MkdirAll(c.Data, 0o700); err != nil {
			return p, err
		}
	}
	dir, err := os.MkdirTemp(c.Data, "runlog-cluster-")
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	cluster, err := startLocal(ctx, t, supervise.Local{Data: dir, Traces: collector})
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	return c.measure(ctx, t, cluster.Nodes)
}
