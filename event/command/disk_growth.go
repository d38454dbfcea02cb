package command

import "github.com/runlog/runlog/event"

// maxFinalCommandBytes is the maximum size of a command that ends something and is therefore accepted when the cluster has no
// space.
const maxFinalCommandBytes = 16 << 10

// Grows reports whether an encoded command adds client data to the state. Other commands keep the state in order:
// leases, cancels, ends, deletions, membership. A cluster with full disks rejects the first kind, and needs the second
// kind to get space again. It also accepts a small append that ends its run or closes its stream, because only ended
// runs and streams can be deleted.
func Grows(encoded []byte) bool {
	if len(encoded) == 0 {
		return false
	}
	info := Kind(encoded[0]).info()
	if info == nil || !info.grows {
		return false
	}
	// finishes is nil for a kind of command that never ends a run or a stream.
	if info.finishes == nil || Size(encoded) > maxFinalCommandBytes {
		return true
	}
	c, err := Decode(encoded)
	return err != nil || !info.finishes(c)
}

// The functions below report whether a command is the last one of its run or stream. An append without events or messages
// counts, too: it adds none. The table of kinds (kinds.go) has these functions in its field finishes.

func lastAppend(c Command) bool      { return emptyOrEndsRun(c.(*Append).Events) }
func lastRunMessages(c Command) bool { return emptyOrEndsRun(c.(*AppendRunStream).Messages.Events) }

func lastMessages(c Command) bool {
	a := c.(*AppendStream)
	return a.Close || len(a.Messages) == 0
}

// emptyOrEndsRun reports whether the events end their run, or whether there are none.
func emptyOrEndsRun(events []event.Event) bool {
	return len(events) == 0 || events[len(events)-1].Header.Type.Terminal()
}
