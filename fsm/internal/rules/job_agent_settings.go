package rules

import (
	"maps"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the settings of agents. For example, a pause keeps hosts from getting an agent's runs, and keepWaiting lets a run
// wait for a host without ending as lost.
//
// The leader follows these settings when it assigns runs and counts takeover windows. But its commands can be under way while
// a setting changes, and a host can acquire a run without a claim. So Apply checks pauses and keepWaiting, too.

// setAgent changes the settings of one agent.
func setAgent(tx *transaction, c *command.SetAgent) (command.Result, error) {
	was := tx.state.Agents.Load()
	next := &command.Agents{Paused: was.Paused, Named: make(map[event.AgentName]event.AgentSettings, len(was.Named)+1)}
	maps.Copy(next.Named, was.Named)
	if s := was.Named[c.Agent].Patched(c.AgentPatch); s == (event.AgentSettings{}) {
		delete(next.Named, c.Agent)
	} else {
		next.Named[c.Agent] = s
	}
	if len(next.Named) > command.MaxAgents {
		return refuse(&event.TooLarge{What: "agents with settings", Limit: command.MaxAgents}), nil
	}
	storeAgents(tx, next)
	// Runs become ready only if this change has ended the agent's pause.
	if !was.Of(c.Agent).Paused || next.Of(c.Agent).Paused {
		return command.Result{}, nil
	}
	return command.Result{}, announceResumed(tx, was)
}

// pauseAgents begins or ends the pause of all agents.
func pauseAgents(tx *transaction, c *command.PauseAgents) (command.Result, error) {
	was := tx.state.Agents.Load()
	storeAgents(tx, &command.Agents{Paused: c.Paused, Named: was.Named})
	if !was.Paused || c.Paused {
		return command.Result{}, nil
	}
	tx.touch(state.WatchedSubscriptions) // the webhooks of subscriptions were not delivered during the pause
	return command.Result{}, announceResumed(tx, was)
}

// storeAgents stores new settings, and passes them to the lessor, which is the leader's manager of leases and claims.
func storeAgents(tx *transaction, a *command.Agents) {
	tx.state.Agents.Store(a)
	encoded := stored.EncodeAgents(a)
	tx.changes.SetAgents(a, len(encoded))
	tx.effects.Write(encoded) // adds the change to the state hash
	notifyLessorOfAgents(tx)
}

func notifyLessorOfAgents(tx *transaction) {
	if tx.lessor { // this node has a lessor to notify
		tx.leaseViews = append(tx.leaseViews, state.AgentsView(tx.state))
	}
}

// announceResumed is called after a pause has ended. It reports the oldest runs that are ready again in the change feed. was has
// the previous settings.
func announceResumed(tx *transaction, was *command.Agents) error {
	for _, o := range tx.state.OpenRuns.Resumed(was, tx.state.Agents.Load(), command.MaxAnnouncedAtResume) {
		r, err := tx.state.RunOf(o.SID)
		if err != nil {
			return err
		}
		announceReady(tx, r)
	}
	return nil
}

// checkPause refuses to give a run of a paused agent to a holder. There are two exceptions. The present holder may acquire
// its run again. And a run that never had a lease, and was not created for a claim ([stored.Head.Offered]), may get its
// first holder, who is its creator.
func checkPause(tx *transaction, r *stored.Run, holder event.HolderID) event.Refusal {
	keeps := r.Lease == event.LeaseStateHeld && r.Holder == holder
	if keeps || r.Epoch == 0 && !r.Offered() || !paused(tx, r) {
		return nil
	}
	return &event.NotReady{Wait: &event.Wait{For: event.WaitPause}, Agent: r.Agent()}
}

func paused(tx *transaction, r *stored.Run) bool { return tx.state.Agents.Load().Of(r.Agent()).Paused }

// keepsWaiting reports whether a run without a host must not end as lost. A pause protects all runs of its agent. keepWaiting,
// of the agent or of the run itself, protects only the runs that a claim can get.
func keepsWaiting(tx *transaction, r *stored.Run) bool {
	s := tx.state.Agents.Load().Of(r.Agent())
	return s.Paused || r.Offered() && (s.KeepWaiting || r.Dispatch.OrZero().KeepWaiting)
}

// inheritJob gives a new child run the queue options of its caller ([event.Job]), such as the priority. If the child has another
// agent, the keepWaiting setting of the caller's agent would not apply to it, so that setting is copied into the child's options.
func inheritJob(tx *transaction, child, caller *stored.Run) {
	from := caller.Dispatch.OrZero().Job
	if child.Agent() != caller.Agent() && tx.state.Agents.Load().Of(caller.Agent()).KeepWaiting {
		from.KeepWaiting = true
	}
	if from != (event.Job{}) {
		child.ChangeDispatch(func(d *command.Dispatch) { d.Job = d.Inheriting(from) })
	}
}
