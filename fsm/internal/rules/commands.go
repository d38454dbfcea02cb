package rules

import (
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// applyCommand applies a command. position is its index in the entry. An error means damage. A refusal is part of the
// result.
func applyCommand(tx *transaction, position int, c command.Command) (command.Result, error) {
	switch c := c.(type) {
	case *command.Conditional:
		return applyConditional(tx, position, c)

	// Runs and their events.
	case *command.Append:
		return applyAppend(tx, position, &c.Batch)
	case command.CreateRun:
		if c.Retry {
			return retryRun(tx, position, &c)
		}
		if c.Append != nil {
			return deferWithRecords(tx, position, &c)
		}
		return createRun(tx, position, &c)
	case command.PatchRun:
		return patchRun(tx, &c)
	case command.DeleteRun:
		return deleteRun(tx, &c)
	case command.PatchThread:
		return patchThread(tx, &c)
	case command.DeleteThread:
		return deleteThread(tx, &c)
	case *command.OpenRunStream:
		return openRunStream(tx, position, c)
	case *command.AppendRunStream:
		return appendRunStream(tx, c)

	// Leases of runs, and runs that the cluster ends.
	case command.AcquireLease:
		return acquireLease(tx, &c)
	case command.ReviveLease:
		return reviveLease(tx, &c)
	case command.ReleaseLease:
		return releaseLease(tx, &c)
	case command.ExpireLease:
		return expireLease(tx, &c)
	case command.ExpireRun:
		return expireRun(tx, &c)
	case command.CancelRun:
		return cancelRun(tx, &c)
	case command.CancelWithInterrupts:
		return cancelWithInterrupts(tx, &c)
	case command.EnforceCancel:
		return enforceCancel(tx, &c)
	case command.TimeOut:
		return timeOut(tx, &c)

	// Runs that wait.
	case *command.ClaimRuns:
		return claimRuns(tx, c)
	case *command.ClaimNewRuns:
		return claimNewRuns(tx, c)
	case command.StartRun:
		return startRun(tx, &c)
	case *command.ReleaseToWait:
		return releaseToWait(tx, c)
	case command.GiveBack:
		return giveBack(tx, &c)
	case command.FailGivenBack:
		return failGivenBack(tx, &c)
	case command.SetSlot:
		return setSlot(tx, &c)
	case command.SetAgent:
		return setAgent(tx, &c)
	case command.PauseAgents:
		return pauseAgents(tx, &c)

	case *command.PutSchedule:
		return putSchedule(tx, c), nil
	case command.DeleteSchedule:
		return deleteSchedule(tx, c.ID), nil
	case *command.FireSchedule:
		return fireSchedule(tx, position, c)

	case command.AcquireLock:
		return acquireLock(tx, &c), nil
	case command.ReleaseLock:
		return releaseLock(tx, &c), nil
	case command.ExpireLock:
		return expireLock(tx, &c), nil

	case *command.CreateStream:
		return createStream(tx, position, c)
	case *command.AppendStream:
		return appendStream(tx, c)
	case command.DeleteStream:
		return deleteStream(tx, &c)
	case command.TouchStream:
		return touchStream(tx, &c)
	case command.ExpireStream:
		return expireStream(tx, &c)

	case *command.Subscribe:
		return subscribe(tx, position, c, "")
	case *command.OwnedSubscribe:
		return subscribe(tx, position, &c.Subscribe, c.Owner)
	case command.Unsubscribe:
		return unsubscribe(tx, c.ID), nil
	case *command.LinkStreams:
		return linkStreams(tx, c)
	case command.ClaimWake:
		return claimWake(tx, &c)
	case *command.AckWake:
		return ackWake(tx, c)
	case command.ExpireWake:
		return expireWake(tx, &c)
	case command.NoteWebhook:
		return recordWebhookStatus(tx, &c), nil

	case *command.CreateKey:
		return createKey(tx, c), nil
	case command.RotateKey:
		return rotateKey(tx, &c), nil
	case command.RevokeKey:
		return revokeKey(tx, c.ID), nil
	case command.ForgetKeys:
		return forgetKeys(tx), nil

	case command.SetRetention:
		return setRetention(tx, &c), nil
	case command.PurgeRun:
		return purgeRun(tx, &c)
	case command.ForgetRun:
		return forgetRun(tx, c.Run)
	case command.ForgetPositions:
		return forgetPositions(tx, c.Thread)

	case command.SetArchive:
		return setArchive(tx, &c), nil
	case command.ClaimArchive:
		return claimArchive(tx, &c), nil
	case *command.ArchiveRuns:
		return archiveRuns(tx, c)
	case *command.ForgetPacks:
		return forgetPacks(tx, c)

	case command.LeaderStart:
		return leaderStart(tx, &c), nil
	case command.SetClock:
		return setClock(tx, &c), nil
	case command.SetMember:
		return setMember(tx, &c), nil
	case command.DropMember:
		return dropMember(tx, &c), nil
	case command.RaiseLevel:
		return raiseLevel(tx, &c)
	case command.Refound:
		return adoptRestoredState(tx, &c), nil
	}
	return command.Result{}, fmt.Errorf("no rule for command %s", c.Kind())
}

// refuse returns the result of a refused command. err must be an [event.Refusal].
func refuse(err error) command.Result {
	return command.Result{Refusal: err.(event.Refusal)}
}
