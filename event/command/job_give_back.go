package command

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// After a deploy, a host's code may no longer match the step records of a run. The host then gives the run back, so that
// another host can try it. If no host can follow the records, the cluster fails the run.

const (
	// MaxDivergenceBytes is the length of the longest [GiveBack.Message].
	MaxDivergenceBytes = 1024
	// maxGiveBackInstances is how many instances a run remembers. One that has dropped out of the list can get the run again.
	maxGiveBackInstances = 128
	// giveBackWindowMs is how long one host after another can give a run back, before the run fails.
	giveBackWindowMs = 10 * 60 * 1000
)

// Instance identifies one process of a host, whatever name it has as a holder. The zero value means that the host has sent no id.
type Instance [8]byte

// InstanceOf returns the instance with the id that a host has chosen. The id can be empty.
func InstanceOf(id string) Instance {
	if id == "" {
		return Instance{}
	}
	sum := sha256.Sum256([]byte(id))
	return Instance(sum[:])
}

// Refusers lists the instances that have given a run back, the oldest first, with 8 bytes for each. It is a string and no slice,
// so that a [Dispatch] can be compared with ==.
type Refusers string

// Has reports whether the instance is in the list.
func (r Refusers) Has(in Instance) bool {
	for ; len(r) >= len(in); r = r[len(in):] {
		if string(r[:len(in)]) == string(in[:]) {
			return true
		}
	}
	return false
}

// GivenBack is what the cluster knows about the hosts that could not follow the step records of a run. Runs from before
// [LevelJobs] lack it.
type GivenBack struct {
	By Refusers
	// Epoch and Message are those of the last [GiveBack].
	Epoch   event.Epoch
	Message string
	// Since is the time of the first GiveBack of an unbroken series. An epoch that ends in another way breaks the series.
	Since event.Time
	// Failed says that the cluster has ended the run for this reason.
	Failed bool
}

// After returns g with one more [GiveBack]. Apply uses this rule, so it must stay stable.
func (g GivenBack) After(c *GiveBack, now event.Time) GivenBack {
	// A new series begins with the first GiveBack, or if the epoch before this one has ended in another way.
	if g.By == "" || c.Epoch != g.Epoch+1 {
		g.Since = now
	}
	if !g.By.Has(c.Instance) {
		// Drop the oldest instance if the list is full, and append the new one.
		g.By = g.By[max(0, len(g.By)-(maxGiveBackInstances-1)*len(c.Instance)):] + Refusers(c.Instance[:])
	}
	g.Epoch, g.Message = c.Epoch, c.Message
	return g
}

// TooLong reports whether hosts have given the run back for so long that it must end.
func (g GivenBack) TooLong(now event.Time) bool { return now-g.Since >= giveBackWindowMs }

// GiveBack releases a run whose step records the host cannot follow. Claims of that instance do not get the run again. If hosts
// have given it back for ten minutes in a row, the run fails with [event.CodeStepsDiverged].
type GiveBack struct {
	Run      event.RunID
	Epoch    event.Epoch
	Instance Instance
	Message  string // for the RUN_ERROR
}

// FailGivenBack is the leader's verdict that no host is left for a run that was given back. The run fails with
// [event.CodeStepsDiverged]. Apply refuses it in the same cases as [ExpireRun], and if the run is not ready or its agent is paused.
type FailGivenBack struct {
	Run      event.RunID
	Epoch    event.Epoch
	Tail     event.Offset
	MaxBytes uint64 // the limit for the events that close the run, not counting the message of the last GiveBack
}

// Kind returns the command's number.
func (GiveBack) Kind() Kind { return KindGiveBack }

// Kind returns the command's number.
func (FailGivenBack) Kind() Kind { return KindFailGivenBack }

// encode writes: run; epoch uvarint; instance, as 8 bytes of its SHA-256; message.
func (c GiveBack) encode(dst []byte) []byte {
	dst = binary.AppendUvarint(encoding.AppendBytes(dst, c.Run), uint64(c.Epoch))
	return encoding.AppendBytes(append(dst, c.Instance[:]...), c.Message)
}

func decodeGiveBack(w *wireDecoder) Command {
	c := GiveBack{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint())}
	copy(c.Instance[:], w.Take(uint64(len(c.Instance))))
	c.Message = w.Text()
	return c
}

// encode writes: as ExpireRun.
func (c FailGivenBack) encode(dst []byte) []byte { return ExpireRun(c).encode(dst) }
func decodeFailGivenBack(w *wireDecoder) Command {
	return FailGivenBack(decodeExpireRun(w).(ExpireRun))
}
