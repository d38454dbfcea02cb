package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// system is a set of running servers with a client.
type system interface {
	// run performs one run with stepsPerRun steps, one after the other. It wraps each step in timed.
	run(ctx context.Context, id string) error
	stop()
}

// contender starts a system in an empty directory.
type contender struct {
	name  string
	start func(ctx context.Context, dir string, m *meter) (system, error)
}

// concurrency lists the numbers of runs at once.
var concurrency = []int{1, 64}

func main() {
	rounds := flag.Int("rounds", 3, "rounds; each measures every system in turn")
	duration := flag.Duration("duration", 3*time.Second, "length of one measurement")
	binary := flag.String("runlog", "", "binary of runlog. Default: it is built")
	page := flag.String("write", "", "Markdown page whose table is replaced")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	table, err := compare(ctx, *binary, *rounds, *duration)
	fmt.Print(table)
	if err == nil && *page != "" {
		err = replaceTable(*page, table)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "steps:", err)
		os.Exit(1)
	}
}

// compare makes all measurements and returns their table.
func compare(ctx context.Context, binary string, rounds int, d time.Duration) (string, error) {
	if rounds < 1 || d <= 0 {
		return "", errors.New("-rounds and -duration must be positive")
	}
	postgres, err := findPostgres()
	if err != nil {
		return "", err
	}
	if binary == "" {
		dir, err := os.MkdirTemp("", "runlog-steps-")
		if err != nil {
			return "", err
		}
		defer os.RemoveAll(dir)
		if binary, err = buildRunlog(ctx, dir); err != nil {
			return "", err
		}
	}
	contenders := [2]contender{
		{"runlog", func(_ context.Context, dir string, m *meter) (system, error) { return startRunlog(binary, dir, m) }},
		{"DBOS", postgres.startDBOS},
	}
	r := results{postgres: postgres.version, rows: make([][2][]point, len(concurrency))}
	for range rounds {
		for row, runs := range concurrency {
			for column, c := range contenders {
				p, err := measure(ctx, c, runs, d)
				if err != nil {
					return "", fmt.Errorf("%s with %d runs: %w", c.name, runs, err)
				}
				fmt.Fprintf(os.Stderr, "%-6s %2d runs  %s\n", c.name, runs, p)
				r.rows[row][column] = append(r.rows[row][column], p)
			}
		}
	}
	if r.takeovers, err = measureTakeovers(ctx, binary); err != nil {
		return "", fmt.Errorf("takeover: %w", err)
	}
	return r.table(), nil
}
