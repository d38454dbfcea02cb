package acphost

import (
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file stops a turn that runs on this host. ACP can only ask the agent to end the turn. If the agent ignores that, its process
// is killed. But all sessions share the process, so the turn first counts as stuck, until the other turns have ended.

// cancelTimeout is how long the agent can take to end a stopped turn. Later, the cluster ends the run.
const cancelTimeout = 10 * time.Second

var errStuck = errors.New("the agent has not ended the stopped turn of this session. It restarts when the turns of the other sessions have ended")

// stop asks the agent to end the turn.
func (t *turn) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopLocked()
}

func (t *turn) stopLocked() {
	if t.stopped || t.closed {
		return
	}
	t.stopped = true
	t.run.write(markStop)
	t.host.spawn(t.repeatCancel)
}

// repeatCancel sends session/cancel until the turn ends. An agent ignores one that overtakes the prompt.
func (t *turn) repeatCancel() {
	reportStuck := sync.OnceFunc(func() { close(t.stuck) })
	began := time.Now()
	for {
		t.sendCancel()
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(time.Second):
		}
		if time.Since(began) <= cancelTimeout || t.isEnding() {
			continue
		}
		// The turn is stuck. releaseAgent takes it out of unstuckTurns, which counts the turns that still need the agent's
		// process.
		t.releaseAgent()
		if t.host.unstuckTurns.Load() == 0 {
			t.host.log.Warn("the agent did not end a cancelled turn, so its process is stopped", "session", t.session.id)
			t.agent.kill()
			return
		}
		reportStuck() // the session's next prompts fail instead of waiting for ever
	}
}

// sendCancel sends one session/cancel, and then cancels the turn's permission requests. In the other order, the agent would take
// these responses for rejections.
func (t *turn) sendCancel() {
	// nativeID is the agent's own id for the session.
	_ = t.agent.Notify("session/cancel", map[string]string{"sessionId": t.nativeID}) // the agent may have ended
	t.mu.Lock()
	t.cancelPermissionRequests()
	t.mu.Unlock()
	t.session.signalActivity()
}

// markStop tells a run's scribe, which translates the agent's updates, that the turn was stopped. It writes no event.
func markStop(s *translation.Scribe) []event.Event {
	s.Stop()
	return nil
}

func (t *turn) isStopped() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopped
}

func (t *turn) isEnding() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.agentFinished || t.closed
}
