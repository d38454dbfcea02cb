package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/socket"
)

// `runlog bench floor --readers` measures the baseline ("floor") for live readers: what it costs the kernel to write an event to
// each of them, without any work of runlog.

// floorEvents is how many events each reader gets at most.
const floorEvents = 40

// deliveryFloor is the JSON of the measurement with --readers.
type deliveryFloor struct {
	Readers     int           `json:"readers"`
	PerDelivery time.Duration `json:"cpuPerDeliveryNs"`
}

// deliveries measures the processor time of a loop that only writes each event to each reader. The readers and the
// pauses between the events are those of "bench readers".
func (c *floorCmd) deliveries(ctx context.Context, t *cli.Terminal) error {
	sockets, closeAll, err := connectReaders(ctx, c.Readers)
	if err != nil {
		return fmt.Errorf("connect %d readers, with two open files each: %w", c.Readers, err)
	}
	defer closeAll()
	events, text := min(c.Rounds, floorEvents), benchDelta(c.Size)
	var total time.Duration
	for range events {
		if sleep.For(ctx, readEvery) != nil {
			return context.Cause(ctx)
		}
		cpu, err := writeToAll(sockets, text)
		if err != nil {
			return err
		}
		total += cpu
	}
	result := deliveryFloor{c.Readers, total / time.Duration(events*c.Readers)}
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, result)
	}
	_, err = fmt.Fprintf(t.Out, "readers=%-5d  %6.1f µs of CPU per delivery for the write alone\n", result.Readers, float64(result.PerDelivery)/1e3)
	return err
}

// connectReaders returns the server's ends of n new connections. Their other ends read until closeAll is called.
func connectReaders(ctx context.Context, n int) (sockets []uintptr, closeAll func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	var closers []func()
	connect := func() error {
		// Follow opens one connection here, and reads what arrives on it.
		reader, err := load.Follow(ctx, l.Addr().String(), "/", 1)
		if err != nil {
			return err
		}
		closers = append(closers, reader.Close)
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		closers = append(closers, func() { conn.Close() })
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err != nil {
			return err
		}
		return raw.Control(func(fd uintptr) { sockets = append(sockets, fd) }) // it is valid until conn is closed
	}
	closeAll = func() {
		for _, end := range closers {
			end()
		}
	}
	for range n { // one by one, because the listener's queue is limited
		if err := connect(); err != nil {
			closeAll()
			return nil, nil, err
		}
	}
	return sockets, closeAll, nil
}

// writeToAll writes text to each socket, and returns the processor time of these writes.
func writeToAll(sockets []uintptr, text []byte) (time.Duration, error) {
	runtime.LockOSThread() // the readers run on other threads
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	for i := 0; i < len(sockets) && err == nil; i++ {
		err = sendAll(sockets[i], text)
	}
	err = errors.Join(err, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after))
	return time.Duration(after.Nano() - before.Nano()), err
}

// sendAll writes text with one call of the kernel, as a node does for a reader that is fast enough.
func sendAll(fd uintptr, text []byte) error {
	n, err := socket.Send(fd, text)
	if errors.Is(err, unix.EAGAIN) || err == nil && n < len(text) {
		return errors.New("a connection cannot take the whole event at once. Use a smaller --size")
	}
	return err
}
