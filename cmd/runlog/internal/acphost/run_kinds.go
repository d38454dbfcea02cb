package acphost

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
)

// An ACP session is stored as one thread. This file names the runs of that thread, and tells their kinds apart by their ids. A
// turn is the agent's work on one prompt. In a background turn, the agent sends something without a prompt.
//
//	<thread>.0                    stores the session's record: its agent and its parameters
//	<thread>.key                  adds the secret key to a session that an older host has created without one
//	<thread>.<connection>.<id>    a prompt; <thread>.<hash> if that is too long
//	<thread>.agent-<random>       a background turn
//	<run>+1, <run>+2, …           the same turn after each interrupt
//	<thread>.closed-<hash>        closes an interrupt that is still pending after its turn has ended: see stale_interrupts.go
//	<thread>.stopped-<hash>       an empty, cancelled run after a "closed" one, so that readers still see that the turn was stopped
//
// Runs that other clients have created can have any id.

func recordRun(thread event.ThreadID) event.RunID { return event.RunID(thread) + ".0" }

func keyRun(thread event.ThreadID) event.RunID { return event.RunID(thread) + ".key" }

func backgroundPrefix(thread event.ThreadID) string { return string(thread) + ".agent-" }

// runID returns the id of the run that executes a request: <thread>.<connection>.<JSON-RPC id>. It is the same when the request is
// sent again. A string id loses its quotes, unless it looks like a number: the requests 7 and "7" must get different runs.
func runID(thread event.ThreadID, connection string, request json.RawMessage) event.RunID {
	id := string(request)
	var s string
	if json.Unmarshal(request, &s) == nil {
		if _, err := strconv.ParseFloat(s, 64); err != nil {
			id = s
		}
	}
	run := fmt.Sprintf("%s.%s.%s", thread, connection, id)
	// Use a hash if the id is invalid or too long. 20 bytes stay free for suffixes such as the +1 of a run after an interrupt.
	if event.CheckID("", run) != nil || len(run) > event.MaxIDBytes-20 {
		return hashedRun(thread, "", connection+"\x00"+id)
	}
	return event.RunID(run)
}

// resumingRunID returns the id of the run that continues after an interrupt: <run>+1, then +2, and so on.
func resumingRunID(interrupted event.RunID) event.RunID {
	base, count, ok := strings.Cut(string(interrupted), "+")
	n, err := strconv.Atoi(count)
	if !ok || err != nil {
		base, n = string(interrupted), 0
	}
	return event.RunID(fmt.Sprintf("%s+%d", base, n+1))
}

// hashedRun returns a run id that depends only on the thread, a prefix and a text.
func hashedRun(thread event.ThreadID, prefix, text string) event.RunID {
	sum := sha256.Sum256([]byte(text))
	return event.RunID(string(thread) + "." + prefix + hex.EncodeToString(sum[:16]))
}

// hostRunKind returns the kind of a run that does not belong to a prompt: "0", "key", "agent", "closed" or "stopped", as in the
// table above. For all other runs it returns "".
func hostRunKind(thread event.ThreadID, run event.RunID) string {
	rest, ok := strings.CutPrefix(string(run), string(thread)+".")
	kind, _, _ := strings.Cut(rest, "-")
	if !ok || strings.Contains(rest, ".") || !slices.Contains([]string{"0", "key", "agent", "closed", "stopped"}, kind) {
		return ""
	}
	return kind
}

func isBackgroundRun(run event.Run) bool { return hostRunKind(run.ThreadID, run.RunID) == "agent" }

// isBookkeeping reports whether the host has written a run for its own needs, or for finished background work. Such a
// run says nothing about how the last turn ended. A "stopped" run does say that, so it is no bookkeeping.
func isBookkeeping(run event.Run) bool {
	kind := hostRunKind(run.ThreadID, run.RunID)
	// An "agent" run with "+" in its id has resumed an interrupt of a background turn, so it does show how that turn ended.
	return kind == "key" || kind == "closed" || kind == "agent" && run.Status == event.StatusCompleted && !strings.Contains(string(run.RunID), "+")
}

// completesTurn reports whether the agent has finished a turn in this run.
func completesTurn(run event.Run) bool {
	return !isBookkeeping(run) && run.Status == event.StatusCompleted
}

// endsTurn reports whether a turn must not continue after this run: it has completed, was stopped, or got an invalid decision.
func endsTurn(run event.Run) bool {
	return completesTurn(run) || run.Status == event.StatusCancelled || run.Error != nil && run.Error.Code == codeInvalidDecision
}

// isQueuedOrSkipped reports whether a run is queued, or was cancelled in the queue. It is not part of the conversation.
func isQueuedOrSkipped(run event.Run) bool {
	return run.Skipped || run.Wait != nil && run.Wait.For == event.WaitThread
}
