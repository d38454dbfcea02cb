package program

import (
	"iter"
	"slices"
)

// Site is an instruction with what is around it.
type Site struct {
	*Instruction
	Job *Job
	// AfterDecision says that it is in Job.Answered.
	AfterDecision bool
	// Outer is the instruction around it in the same job, or nil.
	Outer *Site
	// Caller is the call or the defer that creates its job, or nil.
	Caller *Site
	// Before has the instructions that come before it in its sequence.
	Before Program
}

// Sites returns the instructions of a job and of all its descendants, each before those inside it.
func (j *Job) Sites() []*Site { return j.sites(nil) }

func (j *Job) sites(caller *Site) []*Site {
	return slices.Concat(j.Program.sites(Site{Job: j, Caller: caller}), j.Answered.sites(Site{Job: j, Caller: caller, AfterDecision: true}))
}

func (p Program) sites(around Site) (all []*Site) {
	for i, it := range p {
		site := new(around)
		site.Instruction, site.Before = it, p[:i]
		all = append(all, site)
		inside := around
		inside.Outer = site
		for _, part := range append([]Program{it.Inner, it.Catch}, it.Branches...) {
			all = append(all, part.sites(inside)...)
		}
		if it.Child != nil {
			all = append(all, it.Child.sites(site)...)
		}
	}
	return all
}

// Outwards yields p, and then the instructions around it in its job.
func (p *Site) Outwards() iter.Seq[*Site] {
	return func(yield func(*Site) bool) {
		for at := p; at != nil && yield(at); at = at.Outer {
		}
	}
}

// Within reports whether p or an instruction around it in its job has a property.
func (p *Site) Within(has func(*Site) bool) bool {
	return slices.ContainsFunc(slices.Collect(p.Outwards()), has)
}

// Follows reports whether p can begin only after other has ended.
func (p *Site) Follows(other *Site) bool {
	return p.Within(func(later *Site) bool {
		return other.Within(func(earlier *Site) bool { return slices.Contains(later.Before, earlier.Instruction) })
	})
}
