package program

import (
	"slices"
	"testing"
)

const seeds = 300

func TestEachFeatureOccursUnlessItIsLeftOut(t *testing.T) {
	for _, f := range AllFeatures() {
		with := 0
		for seed := range uint64(seeds) {
			if slices.ContainsFunc(New(seed, nil).Job().Sites(), f.In) {
				with++
			}
			if job := New(seed, Features{f}).Job(); slices.ContainsFunc(job.Sites(), f.In) {
				t.Fatalf("seed %d has %s, although it is left out:\n%v", seed, f, job)
			}
		}
		if with < seeds/50 {
			t.Errorf("only %d of %d jobs have %s", with, seeds, f)
		}
	}
}

func TestSeedDecidesTheJobs(t *testing.T) {
	for seed := range uint64(seeds) {
		if one, other := New(seed, nil).Job().String(), New(seed, nil).Job().String(); one != other {
			t.Fatalf("seed %d has two jobs:\n%s\n%s", seed, one, other)
		}
	}
}

func TestFollows(t *testing.T) {
	step := func(label string) *Instruction { return &Instruction{Op: OpStep, Label: label} }
	job := &Job{Program: Program{step("a"), {Op: OpParallel, Label: "p", Branches: []Program{{step("b"), step("c")}, {step("d")}}}, step("e")}}
	var got []string
	for _, later := range job.Sites() {
		for _, earlier := range job.Sites() {
			if later.HasFunction() && earlier.HasFunction() && later.Follows(earlier) {
				got = append(got, earlier.Label+later.Label)
			}
		}
	}
	if want := []string{"ab", "ac", "bc", "ad", "ae", "be", "ce", "de"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
