package program

import (
	"fmt"
	"slices"
	"strings"
)

// Feature is something that programs can have or lack.
type Feature string

// features says how to find each feature in a program.
var features = map[Feature]func(*Site) bool{
	"call":     func(p *Site) bool { return p.Op == OpCall },
	"crash":    func(p *Site) bool { return p.Crashes },
	"defer":    func(p *Site) bool { return p.Op == OpDefer },
	"eager":    func(p *Site) bool { return p.Eager },
	"expiry":   func(p *Site) bool { return p.ExpiresMs > 0 },
	"failure":  func(p *Site) bool { return p.Fails || p.Op == OpFail },
	"flaky":    func(p *Site) bool { return p.Flaky > 0 },
	"hang":     func(p *Site) bool { return p.Hangs },
	"inbox":    func(p *Site) bool { return p.Op == OpInbox },
	"limit":    func(p *Site) bool { return p.Job.Limit != nil },
	"long":     func(p *Site) bool { return max(p.Ms, p.WaitMs) > keptMs || p.Retry != nil && p.Retry.DelayMs > keptMs },
	"nap":      func(p *Site) bool { return p.Op == OpNap },
	"nest":     func(p *Site) bool { return p.HasFunction() && p.Inner != nil },
	"once":     func(p *Site) bool { return p.Once },
	"outage":   func(p *Site) bool { return p.Outage },
	"panic":    func(p *Site) bool { return p.Panics },
	"parallel": func(p *Site) bool { return p.Op == OpParallel },
	"question": func(p *Site) bool { return p.Asks },
	"race":     func(p *Site) bool { return p.Op == OpRace },
	"slow":     func(p *Site) bool { return p.HasFunction() && p.Ms > slowMs },
	"think":    func(p *Site) bool { return p.Thinks },
	"timeout":  func(p *Site) bool { return p.TimeoutMs > 0 || p.Job.TimeoutMs > 0 },
	"tool":     func(p *Site) bool { return p.Op == OpTool && (!p.AfterDecision || p.Outer != nil || len(p.Before) > 0) },
	"try":      func(p *Site) bool { return p.Op == OpTry },
	"when":     func(p *Site) bool { return p.Retry != nil && p.Retry.Unless != "" },
}

const (
	keptMs = 5000 // the longest wait for which a host keeps a run
	slowMs = 1000 // a step that takes longer outlasts a short lease
)

// Features is a list of features, and the value of a flag that separates them by commas.
type Features []Feature

// String implements flag.Value.
func (fs *Features) String() string { return fmt.Sprint(*fs) }

// Set implements flag.Value.
func (fs *Features) Set(list string) error {
	for name := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		if features[Feature(name)] == nil {
			return fmt.Errorf("%q is none of %v", name, AllFeatures())
		}
		*fs = append(*fs, Feature(name))
	}
	return nil
}

// AllFeatures returns all features in the order of their names.
func AllFeatures() (all Features) {
	for f := range features {
		all = append(all, f)
	}
	slices.Sort(all)
	return all
}

// In reports whether an instruction has the feature.
func (f Feature) In(p *Site) bool { return features[f](p) }
