package eventfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// sizes reads batches until the input ends and returns the number of events in each.
func sizes(t *testing.T, r io.Reader, limit int, full bool) (list []int, err error) {
	t.Helper()
	in := ReadAhead(r)
	defer in.Wait()
	defer in.Stop()
	for {
		batch, err := in.Next(t.Context(), limit, full)
		if len(batch) > 0 {
			list = append(list, len(batch))
		}
		if err != nil {
			return list, err
		}
	}
}

// TestBatches: no event is lost or repeated, and a batch stays within the limit.
func TestBatches(t *testing.T) {
	t.Parallel()
	for _, full := range []bool{false, true} {
		list, err := sizes(t, strings.NewReader(strings.Repeat(first+"\n", 5003)), 10, full)
		total := 0
		for _, n := range list {
			if total += n; n > 10 {
				t.Errorf("a batch of %d", n)
			}
		}
		if !errors.Is(err, io.EOF) || total != 5003 || full && len(list) != 501 {
			t.Fatalf("%d events in %d batches, %v", total, len(list), err)
		}
	}
}

// TestBatchBytes: events that are too large for a common batch are still sent.
func TestBatchBytes(t *testing.T) {
	t.Parallel()
	of := func(size int) string {
		return `{"type":"CUSTOM","name":"n","value":"` + strings.Repeat("x", size) + "\"}\n"
	}
	for want, input := range map[string]string{
		"[2 2 1]":   strings.Repeat(of(400<<10), 5),
		"[1 1 1]":   strings.Repeat(of(600<<10), 3),
		"[1 1]":     of(1<<20-60) + of(1),
		"[1 1 1]\n": of(1) + of(1<<20-60) + of(1),
	} {
		if list, err := sizes(t, strings.NewReader(input), 1000, true); fmt.Sprint(list) != strings.TrimSpace(want) || !errors.Is(err, io.EOF) {
			t.Errorf("%v, %v; want %s", list, err, want)
		}
	}
}

// TestFullBatches: the batches depend only on the input, even if it arrives slowly.
func TestFullBatches(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	go func() {
		for range 5 {
			fmt.Fprintln(w, first)
		}
		w.Close()
	}()
	if list, _ := sizes(t, r, 2, true); fmt.Sprint(list) != "[2 2 1]" {
		t.Fatal(list)
	}
}

// TestBeforeBrokenLine: events before an invalid line are still returned.
func TestBeforeBrokenLine(t *testing.T) {
	t.Parallel()
	list, err := sizes(t, strings.NewReader(lines+"{]"), 10, true)
	if fmt.Sprint(list) != "[2]" || err == nil || !strings.HasPrefix(err.Error(), "line 3: ") {
		t.Fatal(list, err)
	}
}

// TestNextCancelled: when the context ends, a waiting Next returns.
func TestNextCancelled(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	in := ReadAhead(r)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		io.WriteString(w, first)
		cancel()
	}()
	for {
		if _, err := in.Next(ctx, 10, false); err != nil {
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			break
		}
	}
	w.Close()
	in.Stop()
	in.Wait()
}
