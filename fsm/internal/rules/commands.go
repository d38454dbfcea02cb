package rules

import (
	"fmt"

	"github.com/runlog/runlog/event"
)

// applyCommand applies a command. position is its index in the entry. An error means damage. A refusal is part of the
// result.
func applyCommand(tx *transaction, position int, c event.Command) (event.Result, error) {
	switch c := c.(type) {
	case *event.Conditional:
		return applyConditional(tx, position, c)

	// Runs and their events.
	case *event.Append:
		return applyAppend(tx, position, &c.Batch)
	case event.CreateRun:
		if c.Retry {
			return retryRun(tx, position, &c)
		}
		if c.Append != nil {
			return deferWithRecords(tx, position, &c)
		}
		return createRun(tx, position, &c)
	case event.PatchRun:
		return patchRun(tx, &c)
	case event.DeleteRun:
		return deleteRun(tx, &c)
	case event.PatchThread:
		return patchThread(tx, &c)
	case event.DeleteThread:
		return deleteThread(tx, &c)
	case *event.OpenRunStream:
		return openRunStream(tx, position, c)
	case *event.AppendRunStream:
		return appendRunStream(tx, c)

	// Leases of runs, and runs that the cluster ends.
	case event.AcquireLease:
		return acquireLease(tx, &c)
	case event.ReviveLease:
		return reviveLease(tx, &c)
	case event.ReleaseLease:
		return releaseLease(tx, &c)
	case event.ExpireLease:
		return lapseLease(tx, &c)
	case event.ExpireRun:
		return expireRun(tx, &c)
	case event.CancelRun:
		return cancelRun(tx, &c)
	case event.CancelWithInterrupts:
		return cancelWithQuestions(tx, &c)
	case event.EnforceCancel:
		return enforceCancel(tx, &c)
	case event.TimeOut:
		return timeOut(tx, &c)

	// Runs that wait.
	case *event.ClaimRuns:
		return claimRuns(tx, c)
	case *event.ClaimNewRuns:
		return claimNewRuns(tx, c)
	case event.StartRun:
		return startRun(tx, &c)
	case *event.ReleaseToWait:
		return releaseToWait(tx, c)
	case event.GiveBack:
		return giveBack(tx, &c)
	case event.FailGivenBack:
		return failGivenBack(tx, &c)
	case event.SetSlot:
		return setPlace(tx, &c)
	case event.SetAgent:
		return setAgent(tx, &c)
	case event.PauseAgents:
		return pauseAgents(tx, &c)

	case *event.PutSchedule:
		return putSchedule(tx, c), nil
	case event.DeleteSchedule:
		return deleteSchedule(tx, c.ID), nil
	case *event.FireSchedule:
		return fireSchedule(tx, position, c)

	case event.AcquireLock:
		return acquireLock(tx, &c), nil
	case event.ReleaseLock:
		return releaseLock(tx, &c), nil
	case event.ExpireLock:
		return lapseLock(tx, &c), nil

	case *event.CreateStream:
		return createStream(tx, position, c)
	case *event.AppendStream:
		return appendStream(tx, c)
	case event.DeleteStream:
		return deleteStream(tx, &c)
	case event.TouchStream:
		return touchStream(tx, &c)
	case event.ExpireStream:
		return expireStream(tx, &c)

	case *event.Subscribe:
		return subscribe(tx, position, c, "")
	case *event.OwnedSubscribe:
		return subscribe(tx, position, &c.Subscribe, c.Owner)
	case event.Unsubscribe:
		return unsubscribe(tx, c.ID), nil
	case *event.LinkStreams:
		return linkStreams(tx, c)
	case event.ClaimWake:
		return claimWake(tx, &c)
	case *event.AckWake:
		return ackWake(tx, c)
	case event.ExpireWake:
		return lapseWake(tx, &c)
	case event.NoteWebhook:
		return recordWebhookStatus(tx, &c), nil

	case *event.CreateKey:
		return createKey(tx, c), nil
	case event.RotateKey:
		return rotateKey(tx, &c), nil
	case event.RevokeKey:
		return revokeKey(tx, c.ID), nil
	case event.ForgetKeys:
		return forgetKeys(tx), nil

	case event.SetRetention:
		return setRetention(tx, &c), nil
	case event.PurgeRun:
		return purgeRun(tx, &c)
	case event.ForgetRun:
		return forgetRun(tx, c.Run)
	case event.ForgetPositions:
		return forgetPlaces(tx, c.Thread)

	case event.SetArchive:
		return setArchive(tx, &c), nil
	case event.ClaimArchive:
		return claimArchive(tx, &c), nil
	case *event.ArchiveRuns:
		return archiveRuns(tx, c)
	case *event.ForgetPacks:
		return forgetPacks(tx, c)

	case event.LeaderStart:
		return leaderStart(tx, &c), nil
	case event.SetClock:
		return setClock(tx, &c), nil
	case event.SetMember:
		return setMember(tx, &c), nil
	case event.DropMember:
		return dropMember(tx, &c), nil
	case event.RaiseLevel:
		return raiseLevel(tx, &c)
	case event.Refound:
		return adoptRestoredState(tx, &c), nil
	}
	return event.Result{}, fmt.Errorf("no rule for command %s", c.Kind())
}

// refuse returns the result of a refused command. err must be an [event.Refusal].
func refuse(err error) event.Result {
	return event.Result{Refusal: err.(event.Refusal)}
}
