package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog"
)

// While its disk is full, a node is suspended: it closes its files, and serves only the reason and its metrics. This file has that
// state, the warning before it, and the metrics that a node has in every state.
//
// If another program takes the last free space within a second, the node can end with a bus error before it is suspended.
// Nothing is lost then, and the node only needs a restart.

// errDiskFull closes a node. It is opened again when its disk has space.
var errDiskFull = errors.New("the disk is full")

// reportDisk logs when the disk becomes low, before it is full.
func reportDisk(ctx context.Context, disk *diskspace.Watch, log *slog.Logger) {
	was := diskspace.Ample
	for {
		r, err := disk.Await(ctx, func(l diskspace.Level) bool { return l != was })
		if err != nil {
			return
		}
		was = r.Level
		switch r.Level {
		case diskspace.Low:
			log.Warn("the disk is low: delete runs or other files, or make the disk larger", "freeMiB", r.Free>>20, "suspendsBelowMiB", r.Full>>20)
		case diskspace.Ample:
			log.Info("the disk has space again", "freeMiB", r.Free>>20)
		}
	}
}

// suspend waits until the disk is not full, and has the bytes that a snapshot needs, which can be 0. In the meantime the node
// responds to HTTP requests with the reason.
func (r *runner) suspend(ctx context.Context, forSnapshot uint64) error {
	disk, log := r.disk, r.log
	why := func() string {
		space := disk.Read()
		if space.Free < forSnapshot {
			return (&raftlog.NoSpaceError{Free: space.Free, Needed: forSnapshot}).Error()
		}
		return fmt.Sprintf("its disk has %d MiB free and counts as full below %d MiB", space.Free>>20, space.Full>>20)
	}
	log.Error("suspended until there is space on the disk: delete other files, or make the disk larger", "data", r.cfg.Dir, "why", why())
	// The node's files are closed, but no other process may take its data directory meanwhile.
	lock, err := dirlock.Take(r.cfg.Dir, "a node")
	if err != nil {
		return err
	}
	// The access keys cannot be read while the state is closed. The checker continues with the last ones that it has seen.
	r.access.Closed()
	ports, err := r.openPorts(gateway.Suspended(why, r.registry(true), r.access))
	if err != nil {
		return errors.Join(err, lock.Release())
	}
	err = serveWhile(ctx, ports, func(waiting context.Context) error {
		_, err := disk.Await(waiting, func(l diskspace.Level) bool { return l != diskspace.Full })
		if err == nil {
			err = disk.AwaitFree(waiting, forSnapshot)
		}
		if err == nil {
			log.Info("there is space again: opening the node", "freeMiB", disk.Read().Free>>20)
		}
		if ctx.Err() != nil {
			return nil // told to stop
		}
		return err
	})
	return errors.Join(err, lock.Release())
}

// registry returns a registry with the metrics of the process, its disk and its certificates.
func (r *runner) registry(suspended bool) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if folder := r.cfg.Security.Folder; folder != nil {
		registry.MustRegister(expiries{folder})
	}
	if dropped := r.hooks.DroppedLogLines; dropped != nil {
		registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "runlog_stderr_dropped_lines_total", Help: "Lines that the node has not logged, because its standard error was blocked.",
		}, func() float64 { return float64(dropped()) }))
	}
	disk := r.disk
	if disk == nil {
		return registry
	}
	gauge := func(name, help string, f func() float64) {
		registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "runlog_disk_" + name, Help: help}, f))
	}
	gauge("free_bytes", "Bytes free on the data directory's file system.", func() float64 { return float64(disk.Read().Free) })
	gauge("low_bytes", "Free bytes below which the disk is low.", func() float64 { return float64(disk.Read().Low) })
	gauge("full_bytes", "Free bytes below which the node is suspended.", func() float64 { return float64(disk.Read().Full) })
	gauge("suspended", "1 while the node is closed and waits for disk space.", func() float64 {
		if suspended {
			return 1
		}
		return 0
	})
	return registry
}
