package proptest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// TestWaitsContinueUnseen runs an agent that sleeps, reads its inbox, calls children and tries again. Users send messages at
// random moments, hosts are killed, and the leader changes. Three complete nodes run in virtual time.
//
// The law: the transcript equals that of a run without takeovers that gets the same answers, and the same messages in each
// inbox. Each message is in its thread once, each call has one child, and no sleep ends early.
func TestWaitsContinueUnseen(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(1, 40) {
		schedule(t, seed, waitSchedule)
	}
}

const (
	waitThreads  = 4
	waitMessages = 5 // for each thread
	waitRounds   = 2
	longWait     = 5500 * time.Millisecond // so that hosts release the run
)

// waitPlay is one schedule.
type waitPlay struct {
	t    *testing.T
	c    *testcluster.Cluster
	user *host
	// given has the results of the steps of each plain run, by its id and the step's name.
	given sync.Map
}

func waitSchedule(t *testing.T, seed uint64) {
	rnd, w := rand.New(rand.NewPCG(seed, 19)), newWeather()
	w.c = testcluster.Start(t, testcluster.Log(w.adjust))
	p := &waitPlay{t: t, c: w.c, user: (&story{c: w.c}).host()}
	defer p.user.die()
	var users, storm, hosts sync.WaitGroup
	defer hosts.Wait()
	ctx, calm := context.WithTimeout(t.Context(), 14*time.Second)
	defer calm()
	for n := range waitThreads {
		own := rand.New(rand.NewPCG(seed, uint64(n)))
		users.Go(func() {
			thread := fmt.Sprint("t", n)
			p.send(thread, thread, "first")
			for m := range waitMessages {
				time.Sleep(time.Duration(own.IntN(5000)) * time.Millisecond)
				p.send(thread, fmt.Sprint(thread, "-", m), fmt.Sprint("message", m))
			}
		})
	}
	for n := range 2 {
		own := rand.New(rand.NewPCG(seed, uint64(100+n)))
		storm.Go(func() {
			for ctx.Err() == nil {
				h := p.serve(&hosts)
				sleep.For(ctx, time.Duration(100+own.IntN(2500))*time.Millisecond)
				h.die()
			}
		})
	}
	time.Sleep(time.Duration(1000+rnd.IntN(6000)) * time.Millisecond)
	w.c.Restart(w.c.Leader())
	w.blow(ctx, rnd)
	storm.Wait()
	defer p.serve(&hosts).die()
	users.Wait()
	p.awaitEnds()
	for n := range waitThreads {
		p.repeatPlainly(event.RunID(fmt.Sprint("t", n)))
	}
	p.awaitEnds()
	for n := range waitThreads {
		p.check(event.RunID(fmt.Sprint("t", n)))
	}
	checkSameState(t, w.c)
}

// send queues a message. Its id is its text.
func (p *waitPlay) send(thread, run, text string) {
	await.NoError(p.t, "the message is sent", func() error {
		_, err := p.user.CreateRun(p.user.life, client.NewRun{
			RunID: event.RunID(run), ThreadID: event.ThreadID(thread), OnBusy: "enqueue", TakeoverMs: new(int64(600_000)),
			Input: fmt.Appendf(nil, `{"messages":[{"id":%q,"role":"user","content":%[1]q}]}`, text),
		})
		return err
	})
}

func (p *waitPlay) serve(hosts *sync.WaitGroup) *host {
	h := (&story{c: p.c}).host()
	options := steps.Host{Config: steps.Config{MaxTakeovers: 1000}, Concurrency: 4, LeaseMs: takeoverLease.Milliseconds(), Logger: slog.New(slog.DiscardHandler)}
	hosts.Go(func() {
		if err := options.Serve(h.life, h.Client, p.work); err != nil && h.life.Err() == nil {
			p.t.Error(err)
		}
	})
	return h
}

func (p *waitPlay) runs(q event.RunQuery) (all []event.Run) {
	await.NoError(p.t, "the runs are listed", func() error {
		all = nil
		p.c.Settle()
		for run, err := range p.user.Runs(p.user.life, q) {
			if err != nil {
				return err
			}
			all = append(all, run)
		}
		return nil
	})
	return all
}

func (p *waitPlay) awaitEnds() {
	await.Until(p.t, "all runs have ended", func() bool { return len(p.runs(event.RunQuery{Status: event.StatusRunning})) == 0 })
}

// result returns what a step of a plain run must return. It does not exist for other runs.
func (p *waitPlay) result(run event.RunID, name string, round int) gjson.Result {
	found, _ := p.given.Load(fmt.Sprint(run, " ", name, "#", round))
	result, _ := found.(gjson.Result)
	return result
}

// callModel says what the agent has seen, and a word that is given or new. Without a given word, its first attempt can fail.
func callModel(ctx context.Context, given gjson.Result, seen []string) (string, error) {
	return steps.Do(ctx, "model", steps.WithRetry(steps.Retry{Attempts: 2, Delay: 200 * time.Millisecond}, func(ctx context.Context, s *steps.Step) (string, error) {
		word := given.Str
		if word == "" {
			word = fmt.Sprintf("%016x", rand.Uint64())
		}
		s.Text(strings.Join(seen, " ") + " " + word)
		if err := sleep.For(ctx, 300*time.Millisecond); err != nil || given.Exists() || s.Attempt > 1 || word < "a" {
			return word, err
		}
		return "", errors.New("overloaded")
	}))
}

// work is the agent. Only the first run of a user's thread waits. The others are children and later turns.
func (p *waitPlay) work(ctx context.Context, run event.Run) error {
	if string(run.RunID) != string(run.ThreadID) || strings.Contains(string(run.ThreadID), "/") {
		history, err := steps.History(ctx)
		if err != nil {
			return err
		}
		word, err := callModel(ctx, gjson.GetBytes(history.Input, "state"), nil)
		return errors.Join(err, steps.Return(ctx, word))
	}
	var seen []string
	for round := 1; round <= waitRounds; round++ {
		more, err := p.round(ctx, run.RunID, round, seen)
		if err != nil {
			return err
		}
		seen = append(seen, more...)
	}
	_, err := callModel(ctx, p.result(run.RunID, "model", waitRounds+1), seen)
	return err
}

// round returns what the agent learns in it.
func (p *waitPlay) round(ctx context.Context, run event.RunID, round int, seen []string) (more []string, err error) {
	for _, id := range p.result(run, "inbox", round).Get("#.messages.0.id").Array() {
		p.send(string(run), fmt.Sprint(run, "-", id), id.Str)
	}
	inputs, err := steps.Inbox(ctx, "inbox", time.Duration(round-1)*longWait)
	if err != nil {
		return nil, err
	}
	for _, input := range inputs {
		more = append(more, input.Messages[0].ID)
	}
	word, err := callModel(ctx, p.result(run, "model", round), slices.Concat(seen, more))
	if err != nil {
		return nil, err
	}
	var calls sync.WaitGroup
	var words [2]string
	var errs [2]error
	for i, name := range []string{"left", "right"} {
		calls.Go(func() {
			words[i], errs[i] = steps.Call[string](ctx, name, steps.Child{Input: map[string]any{"state": p.result(run, name, round).Value()}})
		})
	}
	calls.Wait()
	if err = errors.Join(errs[:]...); err == nil && round == 1 {
		err = p.sleep(ctx)
	}
	return append(more, word, words[0], words[1]), err
}

func (p *waitPlay) sleep(ctx context.Context) error {
	began, err := steps.Do(ctx, "clock", func(context.Context, *steps.Step) (time.Time, error) { return time.Now(), nil })
	if err == nil {
		err = steps.Sleep(ctx, "sleep", longWait)
	}
	if err == nil && time.Since(began) < longWait {
		p.t.Errorf("a sleep has ended after %v", time.Since(began))
	}
	return err
}

// repeatPlainly starts a run that gets the same results as an ended one.
func (p *waitPlay) repeatPlainly(run event.RunID) {
	records, err := p.user.StepRecords(p.user.life, run, client.Read{Linearizable: true})
	if err != nil {
		p.t.Fatal(err)
	}
	for _, r := range records {
		if record := gjson.GetBytes(r.Raw, "event"); record.Get("step").Exists() {
			if _, twice := p.given.Swap(fmt.Sprint("plain-", run, " ", record.Get("step")), record.Get("value")); twice {
				p.t.Errorf("%s: the step %s has two results", run, record.Get("step"))
			}
		}
	}
	p.send("plain-"+string(run), "plain-"+string(run), "first")
}

// said returns the role and the content of each message on the branch of a run.
func (p *waitPlay) said(run event.RunID) (lines []string) {
	transcript, err := p.user.Branch(p.user.life, run, client.View{Read: client.Read{Linearizable: true}})
	if err != nil {
		p.t.Fatal(err)
	}
	for _, m := range transcript.Messages {
		lines = append(lines, m.Role+" "+string(m.Content))
	}
	return lines
}

func (p *waitPlay) check(run event.RunID) {
	if got, want := p.said(run), p.said("plain-"+run); !slices.Equal(got, want) {
		p.t.Errorf("%s differs from the run without takeovers:\n%s\n\nwithout:\n%s", run, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	children, turns := p.runs(event.RunQuery{Caller: run}), p.runs(event.RunQuery{ThreadID: event.ThreadID(run)})
	if len(children) != 2*waitRounds {
		p.t.Errorf("%s has %d children", run, len(children))
	}
	for _, r := range slices.Concat(children, turns) {
		if r.Status != event.StatusCompleted {
			p.t.Errorf("%s is %s: %v", r.RunID, r.Status, r.Error)
		}
	}
	want := []string{`user "first"`}
	for m := range waitMessages {
		want = append(want, fmt.Sprintf(`user "message%d"`, m))
	}
	newest := turns[slices.IndexFunc(turns, func(r event.Run) bool { return !r.Skipped })]
	got := slices.DeleteFunc(p.said(newest.RunID), func(line string) bool { return !strings.HasPrefix(line, "user") })
	if !slices.Equal(got, want) {
		p.t.Errorf("the user's messages in %s are %v", run, got)
	}
}
