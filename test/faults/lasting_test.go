//go:build e2e && soak

package faults

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/test/lasting"
)

// ward is a cluster in which one node gets a fault that stays.
type ward struct {
	*cluster
	sick, follower *member // the follower is healthy
	logs           map[*member]*localnode.LogPipe
}

// lastingFaults need real processes or real packets. Package lasting has the others. Each returns a function that ends it.
var lastingFaults = map[string]func(ward) (heal func()){
	"paused": func(w ward) func() {
		w.sick.Signal(syscall.SIGSTOP)
		return func() { w.sick.Signal(syscall.SIGCONT) }
	},
	"blocked log": func(w ward) func() {
		w.logs[w.sick].Block()
		w.follower.Stop() // this gives a leader something to log
		time.Sleep(3 * time.Second)
		w.start(w.follower)
		return w.logs[w.sick].Unblock
	},
	"packets to it": func(w ward) func() {
		return w.drop(cut{oneIn: 1}, func(_, to *member) bool { return to == w.sick })
	},
	"large packets from it": func(w ward) func() {
		return w.drop(cut{oneIn: 1, above: 1400}, func(from, _ *member) bool { return from == w.sick })
	},
	"large packets to it": func(w ward) func() {
		return w.drop(cut{oneIn: 1, above: 1400}, func(_, to *member) bool { return to == w.sick })
	},
}

func (w ward) drop(how cut, between func(from, to *member) bool) func() {
	if shared != "" {
		w.t.Skip("no links are cut: ", shared)
	}
	return w.sever(how, between)
}

func TestLastingFaults(t *testing.T) {
	for name, begin := range lastingFaults {
		for offset, role := range []string{"leader", "follower"} {
			t.Run(name+"/"+role, func(t *testing.T) {
				w := ward{cluster: prepare(t, rand.New(rand.NewPCG(1, 0)), t.TempDir()), logs: map[*member]*localnode.LogPipe{}}
				for _, n := range w.nodes {
					w.logs[n] = n.PipeLog()
				}
				w.bootstrap()
				w.settle()
				i := (slices.Index(w.Nodes, w.Leader()) + offset) % 3
				w.sick, w.follower = w.nodes[i], w.nodes[(i+1)%3]
				servers := slices.Concat(w.URLs()[i:], w.URLs()[:i])
				users := lasting.Start(t, lasting.Config{Servers: servers, Web: newWeb, Pause: 50 * time.Millisecond})
				heal := begin(w)
				users.RequireService(time.Minute)
				heal()
				users.Stop()
				w.Settle()
				await.Until(t, "the node is ready", w.sick.Ready)
			})
		}
	}
}
