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
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/internal/durable"
)

// floorCmd is `runlog bench floor`. It measures the baseline, which is the least time that an append can take on this machine
// and disk. That is the sum of a request with its response, the leader's fdatasync, the round trip to a follower and the
// follower's fdatasync. If each node has its own disk, the two syncs overlap.
type floorCmd struct {
	Data    string `help:"A directory on the disk to measure." default:"." placeholder:"DIR"`
	Rounds  int    `help:"How often each part is measured. With --readers, at most 40 times." default:"2000"`
	Size    int    `help:"Bytes that are written and sent." default:"512"`
	Readers int    `help:"Measure the write of an event to this many readers, and not the parts of an append." placeholder:"N"`
	Output  string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// floorPoint is the JSON of the measurement. The values are medians in nanoseconds.
type floorPoint struct {
	HTTP  time.Duration `json:"httpRoundTripNs"`
	Sync  time.Duration `json:"fdatasyncNs"`
	Peer  time.Duration `json:"peerRoundTripNs"`
	Floor time.Duration `json:"floorNs"`
}

// Validate rejects values with which nothing would be measured.
func (c *floorCmd) Validate() error {
	if c.Readers < 0 {
		return errors.New("--readers must not be negative")
	}
	return cmp.Or(requirePositive("rounds", c.Rounds), checkSize("size", c.Size))
}

// Run measures the parts one after the other and prints their sum.
func (c *floorCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Readers > 0 {
		return c.deliveries(ctx, t)
	}
	var p floorPoint
	for _, part := range []struct {
		into    *time.Duration
		measure func() (time.Duration, error)
	}{{&p.HTTP, c.http}, {&p.Sync, c.sync}, {&p.Peer, c.peer}} {
		d, err := part.measure()
		if err != nil {
			return err
		}
		*part.into = d
	}
	p.Floor = p.HTTP + 2*p.Sync + p.Peer
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	fmt.Fprintf(t.Out, "floor %s = HTTP round trip %s + 2 × fdatasync %s + peer round trip %s (medians of %d)\n",
		p.Floor.Round(time.Microsecond), p.HTTP.Round(time.Microsecond), p.Sync.Round(time.Microsecond), p.Peer.Round(time.Microsecond), c.Rounds)
	return nil
}

// repeat returns the median duration of f, after a warm-up of a tenth of the rounds.
func (c *floorCmd) repeat(f func() error) (time.Duration, error) {
	var d []time.Duration
	for i := range c.Rounds + c.Rounds/10 {
		began := time.Now()
		if err := f(); err != nil {
			return 0, err
		}
		if i >= c.Rounds/10 {
			d = append(d, time.Since(began))
		}
	}
	p50, _ := load.Quantiles(d)
	return p50, nil
}

// http measures a POST to a net/http server that does nothing with the body.
func (c *floorCmd) http() (time.Duration, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, `{"firstOffset":1,"tail":2,"duplicate":false}`)
	})}
	go s.Serve(l)
	defer s.Close()
	addr := l.Addr().String()
	conn, err := load.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	request := load.Request("POST", addr, "/", jsonHeader, benchDelta(c.Size))
	return c.repeat(func() error { return conn.Do(request) })
}

// sync measures a write and an fdatasync. The file's blocks are allocated already, as in a log segment.
func (c *floorCmd) sync() (time.Duration, error) {
	f, err := os.CreateTemp(c.Data, ".runlog-floor-*")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	// Fill 4 MiB with zeros. The measured writes go round and round in this range.
	zeros := make([]byte, 16<<10) // small writes, as in the Raft log's segments; they make later syncs faster
	for range 4 << 20 / len(zeros) {
		if _, err := f.Write(zeros); err != nil {
			return 0, err
		}
	}
	if err := f.Sync(); err != nil {
		return 0, err
	}
	record, at := []byte(filler(c.Size)), int64(0)
	return c.repeat(func() error {
		if _, err := f.WriteAt(record, at); err != nil {
			return err
		}
		at = (at + int64(len(record))) % (4<<20 - int64(len(record)))
		return durable.SyncData(f)
	})
}

// peer measures a message over loopback TCP to a server that responds with a few bytes.
func (c *floorCmd) peer() (time.Duration, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	go respond(l, c.Size)
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	message, reply := make([]byte, c.Size), make([]byte, 16)
	return c.repeat(func() error {
		if _, err := conn.Write(message); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, reply)
		return err
	})
}

// respond responds to each message of one connection until the connection is closed.
func respond(l net.Listener, size int) {
	conn, err := l.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	message, reply := make([]byte, size), make([]byte, 16)
	for {
		if _, err := io.ReadFull(conn, message); err != nil {
			return
		}
		if _, err := conn.Write(reply); err != nil {
			return
		}
	}
}

// SyncTime returns how long a small durable write takes in dir.
func SyncTime(dir string) (time.Duration, error) {
	return (&floorCmd{Data: dir, Rounds: 20, Size: 512}).sync()
}
