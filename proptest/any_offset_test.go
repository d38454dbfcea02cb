package proptest

import (
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/proptest/conversation"
)

// TestTakeoverAtAnyOffset checks the promise that runlog was built for: a takeover at any offset yields the transcript of
// the uninterrupted run. The same holds for the tool history, the state and the terminal status, on all three nodes.
//
// The examples cover each feature and each ending. rapid draws their combinations. The nodes run in this process, in
// virtual time.
func TestTakeoverAtAnyOffset(t *testing.T) {
	t.Parallel()
	for name, example := range exampleConversations() {
		t.Run(name, func(t *testing.T) {
			if err := checkEveryOffset(t, scriptOf(example), 0); err != nil {
				t.Fatal(err)
			}
		})
	}
	t.Run("drawn", func(t *testing.T) {
		rapid.Check(t, func(rt *rapid.T) {
			run := scriptOf(conversations.Draw(rt, "conversation"))
			if err := checkEveryOffset(t, run, rapid.Uint64Max(255).Draw(rt, "seed")); err != nil {
				rt.Fatal(err)
			}
		})
	})
}

// TestTakeoverInThreads is [TestTakeoverAtAnyOffset] for a run that continues a thread. It also compares the projections of the
// branch. To keep the test short, each run gets only some plans.
func TestTakeoverInThreads(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		drawn := conversation.TroubledThreads.Draw(rt, "thread")
		drawn.Approvals.ReusesInterruptIDs = false // its decisions would name runs, and each plan has other ids
		thread := drawn.Write()
		run := scriptInThread(thread, len(thread.Runs)-1-rapid.IntRange(0, len(thread.Runs)-1).Draw(rt, "later runs"))
		plans := rapid.SliceOfNDistinct(rapid.SampledFrom(plansFor(run, 0)), 1, 6, takeoverPlan.runID).Draw(rt, "plans")
		if err := checkPlans(t, run, plans); err != nil {
			rt.Fatal(err)
		}
	})
}

// checkEveryOffset writes a run on a new cluster, once with a single host, and then once for each plan of takeovers.
func checkEveryOffset(t *testing.T, run runScript, seed uint64) error {
	return checkPlans(t, run, plansFor(run, seed))
}

func checkPlans(t *testing.T, run runScript, plans []takeoverPlan) error {
	return onThreeNodes(t, func(nodes threeNodes) error {
		want, err := writeUninterrupted(nodes, run)
		if err != nil {
			return err
		}
		return forEachPlan(plans, func(plan takeoverPlan) error {
			r := startRun(nodes, run, plan.runID())
			for _, takeover := range plan {
				r.writeUpTo(takeover.offset)
				r.requireAllNodesServe(want.atOffset[takeover.offset])
				r.takeOver(takeover)
				r.requireOldHostsFenced()
			}
			r.writeToEnd()
			r.requireAllNodesServe(want.atEnd)
			return r.close() // with the first error of the steps above
		})
	})
}

// plansFor cuts a run at every offset, in four ways: the new host steals the lease or waits for its end, and then continues
// or replays. Each offset also gets one plan with a second takeover, at the same offset or a later one.
// The seed chooses that plan, and how replays split their texts.
func plansFor(run runScript, seed uint64) (plans []takeoverPlan) {
	rnd := rand.New(rand.NewPCG(seed, 0))
	ways := []takeoverWay{{steals, continues}, {steals, replays}, {waits, continues}, {waits, replays}}
	anyWay := func() takeoverWay { return ways[rnd.IntN(len(ways))] }
	for offset := range run.offsets() {
		for _, way := range ways {
			plans = append(plans, takeoverPlan{{offset, way, rnd.Uint64()}})
		}
	}
	for offset := range run.offsets() {
		later := offset + rnd.IntN(run.offsets()-offset)
		plans = append(plans, takeoverPlan{{offset, anyWay(), rnd.Uint64()}, {later, anyWay(), rnd.Uint64()}})
	}
	return plans
}
