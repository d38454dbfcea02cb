package rules

import (
	"bytes"
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The rules that change the metadata of runs and threads, and the retention time of a run.

// patchRun merges a JSON merge patch (RFC 7396) into the run's metadata, changes how long it is kept, or both.
func patchRun(tx *transaction, c *command.PatchRun) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	if c.Epoch != nil && *c.Epoch != r.Epoch {
		return refuse(&event.Fenced{Epoch: *c.Epoch, CurrentEpoch: r.Epoch}), nil
	}
	merged := r.Metadata
	// Skip the merge only if the command changes just the retention time.
	if len(c.Patch) > 0 || c.Retain == nil {
		if merged, refusal = mergeMetadata(r.Metadata, c.Patch); refusal != nil {
			return refuse(refusal), nil
		}
	}
	// A patch that changes nothing is not written, so the change feed does not report it. Entries from before this level
	// have written it, and must replay with the same state.
	if tx.level >= command.LevelChanges && sameMetadata(r.Metadata, merged) && (c.Retain == nil || sameRetention(r.RetainMs, c.Retain.Ms)) {
		return command.Result{Run: r.View()}, nil
	}
	// If the run is in the archive, the SQL tables there still have the old metadata. Mark them as outdated.
	if !bytes.Equal(merged, r.Metadata) {
		if err := archivedRunPatched(tx, r); err != nil {
			return command.Result{}, err
		}
	}
	r = writableRun(tx, r)
	setMetadata(tx, r, merged)
	if c.Retain != nil {
		retainRun(tx, r, c.Retain.Ms)
	}
	r.UpdatedAt = tx.now
	runChanged(tx, r)
	tx.announce(event.ChangeUpdated, r)
	return command.Result{Run: r.View()}, nil
}

// patchThread merges a JSON merge patch into the metadata of a thread.
func patchThread(tx *transaction, c *command.PatchThread) (command.Result, error) {
	// Live is the number of the thread's runs. A thread without runs does not exist.
	head, err := tx.state.FindThread(c.Thread)
	if err != nil || head.Live == 0 {
		return refuse(event.ErrThreadNotFound), err
	}
	merged, refusal := mergeMetadata([]byte(head.Metadata), c.Patch)
	if refusal != nil {
		return refuse(refusal), nil
	}
	t, err := writableThread(tx, c.Thread)
	if err != nil {
		return command.Result{}, err
	}
	t.Metadata = string(merged)
	// Estimate what the metadata and its entries in the index of labels add to the next flush.
	tx.changes.Grow(len(merged))
	tx.changes.GrowByLabels(merged)
	// Add the change to the state hash.
	tx.effects.WriteString(string(c.Thread))
	tx.effects.Write(merged)
	if !sameMetadata([]byte(head.Metadata), merged) {
		err = announceThread(tx, &head)
	}
	return command.Result{Metadata: t.Metadata}, err
}

// announceThread reports a patch of a thread in the change feed. Each change names a run, so this one names the newest.
func announceThread(tx *transaction, t *stored.ThreadHead) error {
	newest, err := newestRuns(tx, t, 1)
	if err != nil {
		return err
	}
	r, err := tx.state.RunOf(newest[0])
	if err == nil {
		tx.announce(event.ChangeThreadUpdated, r)
	}
	return err
}

func mergeMetadata(metadata, patch []byte) ([]byte, event.Refusal) {
	merged, err := projection.MergePatch(metadata, patch)
	switch {
	case err != nil: // the gateway has checked the patch, so this one came into the log in another way
		return nil, &event.InvalidEvent{Reason: "metadata is not a JSON merge patch"}
	case len(merged) > event.MaxMetadataBytes:
		return nil, &event.TooLarge{What: "metadata bytes", Limit: event.MaxMetadataBytes}
	}
	return merged, nil
}

// sameMetadata reports whether two objects differ at most in white space. No metadata is the same as an empty object.
func sameMetadata(a, b []byte) bool {
	compact := func(metadata []byte) string {
		if len(metadata) == 0 {
			return "{}"
		}
		var out bytes.Buffer
		_ = json.Compact(&out, metadata) // the merge has checked it
		return out.String()
	}
	return bytes.Equal(a, b) || compact(a) == compact(b)
}

func sameRetention(a, b *int64) bool { return a == b || a != nil && b != nil && *a == *b }
