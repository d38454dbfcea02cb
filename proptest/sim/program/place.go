package program

import (
	"iter"
	"slices"
)

// Place is an instruction with what is around it.
type Place struct {
	*Instruction
	Job *Job
	// Answered says that it is in Job.Answered.
	Answered bool
	// Outer is the instruction around it in the same job, or nil.
	Outer *Place
	// Caller is the call or the defer that creates its job, or nil.
	Caller *Place
	// Before has the instructions that come before it in its sequence.
	Before Program
}

// Places returns the instructions of a job and of all its descendants, each before those inside it.
func (j *Job) Places() []*Place { return j.places(nil) }

func (j *Job) places(caller *Place) []*Place {
	return slices.Concat(j.Program.places(Place{Job: j, Caller: caller}), j.Answered.places(Place{Job: j, Caller: caller, Answered: true}))
}

func (p Program) places(around Place) (all []*Place) {
	for i, it := range p {
		place := new(around)
		place.Instruction, place.Before = it, p[:i]
		all = append(all, place)
		inside := around
		inside.Outer = place
		for _, part := range append([]Program{it.Inner, it.Catch}, it.Branches...) {
			all = append(all, part.places(inside)...)
		}
		if it.Child != nil {
			all = append(all, it.Child.places(place)...)
		}
	}
	return all
}

// Outwards yields p, and then the instructions around it in its job.
func (p *Place) Outwards() iter.Seq[*Place] {
	return func(yield func(*Place) bool) {
		for at := p; at != nil && yield(at); at = at.Outer {
		}
	}
}

// Within reports whether p or an instruction around it in its job has a property.
func (p *Place) Within(has func(*Place) bool) bool {
	return slices.ContainsFunc(slices.Collect(p.Outwards()), has)
}

// Follows reports whether p can begin only after other has ended.
func (p *Place) Follows(other *Place) bool {
	return p.Within(func(later *Place) bool {
		return other.Within(func(earlier *Place) bool { return slices.Contains(later.Before, earlier.Instruction) })
	})
}
