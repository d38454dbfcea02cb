package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// The systems.
const (
	post     = "runlog, one POST each"
	stream   = "runlog, append stream"
	goClient = "runlog, Go client"
	nats     = "NATS R3, sync always"
	etcd     = "etcd"

	tail         = "runlog"
	natsConsumer = "NATS, consumer"
	natsDirect   = "NATS, no consumer"
)

// workload is the load of a measurement: chats, the search for the most chats, writers with events of a size, or a read.
type workload struct {
	Duration time.Duration `json:"durationNs"`
	Chats    int           `json:"chats,omitempty"`
	Search   bool          `json:"search,omitempty"`
	Writers  int           `json:"writers,omitempty"`
	Size     int           `json:"size,omitempty"`
	Read     string        `json:"read,omitempty"` // one of readCases
}

func (w workload) String() string {
	if w.Read != "" {
		return w.Read
	}
	if w.Chats > 0 {
		return fmt.Sprintf("%d chats", w.Chats)
	}
	return fmt.Sprintf("%d writers of %d bytes", w.Writers, w.Size)
}

// point is one measurement. For chats, it counts tokens and has their delays.
type point struct {
	System string `json:"system"`
	workload
	PerSecond float64       `json:"requestsPerSecond"`
	P50       time.Duration `json:"p50Ns"`
	P99       time.Duration `json:"p99Ns"`
	Errors    int64         `json:"errors"`
	Cores     float64       `json:"serverCores,omitempty"` // that the three servers used for chats or reads
	MostChats int           `json:"mostChats,omitempty"`   // the result of a search
}

// summarize returns the rate and the percentiles of what happened in the elapsed time. It sorts took.
func summarize(took []time.Duration, elapsed time.Duration) point {
	slices.Sort(took)
	p := point{PerSecond: float64(len(took)) / elapsed.Seconds()}
	if len(took) > 0 {
		p.P50, p.P99 = took[len(took)/2], took[len(took)*99/100]
	}
	return p
}

// results has all measurements.
type results struct {
	file   string // keeps them for later calls; "": nothing does
	points []point
}

// openResults reads the measurements of earlier calls.
func openResults(file string) (*results, error) {
	r := &results{file: file}
	if file == "" {
		return r, nil
	}
	lines, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range bytes.Lines(lines) {
		var p point
		if err := json.Unmarshal(line, &p); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		r.points = append(r.points, p)
	}
	return r, nil
}

func (r *results) add(p point) error {
	r.points = append(r.points, p)
	if r.file == "" {
		return nil
	}
	f, err := os.OpenFile(r.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(p), f.Close())
}
