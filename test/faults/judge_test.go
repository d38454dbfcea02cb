//go:build e2e

package faults

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/history"
	"github.com/runlog/runlog/internal/test/localnode"
)

// judge reads every run from every node and checks all histories. It writes the histories of wrong runs to
// dir.
func (g *gathering) judge(c *cluster, dir string) []history.Anomaly {
	found := history.CompareStates(c.states())
	for _, n := range c.nodes {
		r := c.replicaOn(n)
		for _, p := range g.parties {
			p.h.Replicas = append(p.h.Replicas, history.Replica{Node: n.ID, Records: r.readAll(p.h.Run)})
		}
	}
	for _, p := range g.parties {
		broken := history.Check(&p.h)
		nonlinear, draw := history.Linearize(&p.h, time.Minute)
		if len(nonlinear) > 0 {
			g.write(filepath.Join(dir, string(p.h.Run)+".html"), draw)
		}
		if broken = append(broken, nonlinear...); len(broken) > 0 {
			g.write(filepath.Join(dir, string(p.h.Run)+".txt"), p.h.Tell)
		}
		found = append(found, broken...)
	}
	return found
}

func (g *gathering) write(path string, content func(io.Writer) error) {
	f, err := os.Create(path)
	if err == nil {
		err = content(f)
		f.Close()
	}
	g.t.Logf("written: %s (%v)", path, err)
}

// summary returns a few lines about the faults and their results.
func (g *gathering) summary(struck map[string]int, anomalies int) string {
	outcomes, ends := map[string]int{}, map[string]int{}
	seen, stored := 0, 0
	for _, p := range g.parties {
		for _, o := range p.h.Ops {
			outcomes[string(o.Outcome)]++
		}
		for _, s := range p.h.Sessions {
			seen += len(s.Seen)
		}
		log := p.h.Longest()
		stored += len(log)
		if len(log) > 0 && strings.Contains(string(log[len(log)-1].Raw), event.CodeHostLost) {
			ends["by the cluster"]++
		} else {
			ends["by a client"]++
		}
	}
	return fmt.Sprintf("seed %d, %v\nfaults      %s\noperations  %s\nevents      %d stored, %d seen by readers\nhistories   %d checked; runs ended: %s\nanomalies   %d",
		g.seed, time.Since(g.began).Round(time.Second), counts(struck), counts(outcomes), stored, seen, len(g.parties), counts(ends), anomalies)
}

func counts(of map[string]int) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(of)) {
		all = append(all, fmt.Sprintf("%s %d", name, of[name]))
	}
	return strings.Join(all, " · ")
}

var described = regexp.MustCompile(`index (\d+), state hash (\w+)`)

// states asks each node for its state hash, until all responses are for the same index.
func (c *cluster) states() (states []history.State) {
	c.t.Helper()
	c.persist("compare states at one index", func(context.Context) error {
		states = nil
		for _, n := range c.nodes {
			out, err := localnode.Command(c.t, "backup", "-o", filepath.Join(c.t.TempDir(), n.ID), "--server", n.URL())
			m := described.FindStringSubmatch(out)
			if err != nil || m == nil {
				return fmt.Errorf("backup of %s: %v: %s", n.ID, err, out)
			}
			s := history.State{Node: n.ID, Hash: m[2]}
			if _, err := fmt.Sscan(m[1], &s.Index); err != nil {
				return err
			}
			states = append(states, s)
		}
		if states[0].Index != states[1].Index || states[1].Index != states[2].Index {
			return fmt.Errorf("the nodes are at %v", states)
		}
		return nil
	})
	return states
}
