package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if len(os.Args) == 3 && servers[os.Args[1]] != nil { // started by this program
		err = servers[os.Args[1]](ctx, os.Args[2])
	} else {
		err = run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

// servers run one server of another system until ctx ends. The argument is its configuration.
var servers = map[string]func(ctx context.Context, config string) error{
	"serve-nats": serveNATS,
	"serve-etcd": serveEtcd,
}

// options are the flags.
type options struct {
	rounds                int
	duration, long        time.Duration
	chats, writers, sizes numbers
	most, reads           bool
	binary                string
	results, page         string
}

// numbers is a flag with a list of positive numbers, which can be empty.
type numbers []int

func (ns *numbers) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(*ns), "[]"), " ", ",")
}

func (ns *numbers) Set(list string) error {
	*ns = nil
	for field := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(field)
		if err != nil || n < 1 {
			return fmt.Errorf("%q is not a positive number", field)
		}
		*ns = append(*ns, n)
	}
	return nil
}

func parse() (options, error) {
	o := options{chats: numbers{10, 100, 400}, writers: numbers{1, 16, 64, 256}, sizes: numbers{16 << 10, 256 << 10}}
	flag.IntVar(&o.rounds, "rounds", 3, "rounds; each measures every system in turn. 0 only prints the results")
	flag.DurationVar(&o.duration, "duration", 2*time.Second, "length of one measurement")
	flag.DurationVar(&o.long, "long", 0, "also measure 64 writers once for this long, for example 10m")
	flag.Var(&o.chats, "chats", "numbers of chats")
	flag.BoolVar(&o.most, "most", false, "also search once for the most chats with a p99 below "+fluent.String())
	flag.Var(&o.writers, "writers", "numbers of writers of small events")
	flag.Var(&o.sizes, "sizes", "sizes of large events, in bytes")
	flag.BoolVar(&o.reads, "reads", true, "measure replays and live readers")
	flag.StringVar(&o.binary, "runlog", "", "binary of runlog. Default: it is built")
	flag.StringVar(&o.results, "results", "", "file that keeps the measurements: new ones are added to it, and the tables have all of them")
	flag.StringVar(&o.page, "write", "", "Markdown page in which the measured tables are replaced")
	flag.Parse()
	if flag.NArg() > 0 {
		return o, fmt.Errorf("unknown argument %q", flag.Arg(0))
	}
	return o, nil
}

const (
	smallSize    = 256 // bytes of a small event
	largeWriters = 16  // of large events
	longWriters  = 64  // of the long measurement
)

// workloads returns all that is measured, in order, without the search for the most chats.
func (o options) workloads() (all []workload) {
	for range o.rounds {
		for _, n := range o.chats {
			all = append(all, workload{Duration: o.duration, Chats: n})
		}
		for _, n := range o.writers {
			all = append(all, workload{Duration: o.duration, Writers: n, Size: smallSize})
		}
		for _, size := range o.sizes {
			all = append(all, workload{Duration: o.duration, Writers: largeWriters, Size: size})
		}
		if o.reads {
			for _, name := range readCases {
				all = append(all, workload{Duration: o.duration, Read: name})
			}
		}
	}
	if o.long > 0 {
		all = append(all, workload{Duration: o.long, Writers: longWriters, Size: smallSize})
	}
	return all
}

func run(ctx context.Context) error {
	o, err := parse()
	if err != nil {
		return err
	}
	r, err := openResults(o.results)
	if err != nil {
		return err
	}
	if len(o.workloads()) > 0 || o.most {
		if err := measureAll(ctx, o, r); err != nil {
			return err
		}
	}
	for _, t := range tables {
		text := t.render(r.points)
		if text == "" {
			continue
		}
		fmt.Println(text)
		if o.page != "" {
			if err := t.replace(o.page, text); err != nil {
				return err
			}
		}
	}
	return nil
}

func measureAll(ctx context.Context, o options, r *results) error {
	m, err := newMachine(ctx, o.binary)
	if err != nil {
		return err
	}
	defer m.remove()
	for _, w := range o.workloads() {
		for _, system := range w.table().systems {
			p, err := m.measure(ctx, system, w)
			if err != nil {
				return err
			}
			if err := r.add(p); err != nil {
				return err
			}
		}
	}
	if !o.most {
		return nil
	}
	for _, system := range mostTable.systems {
		most, err := mostChats(func(chats int) (bool, error) {
			p, err := m.measure(ctx, system, workload{Duration: o.duration, Chats: chats})
			return p.P99 < fluent, err
		})
		if err != nil {
			return err
		}
		if err := r.add(point{System: system, Duration: o.duration, Search: true, MostChats: most}); err != nil {
			return err
		}
	}
	return nil
}

var errNoAnswer = errors.New("the servers did not start in time")
