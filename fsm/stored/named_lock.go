package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
)

// Lock is a lease that does not belong to a run. The epochs of all locks come from one counter of the cluster. So a free
// lock can be forgotten, and an epoch is still never given twice.
type Lock struct {
	Epoch   event.Epoch // 0: free
	Holder  event.HolderID
	LeaseMs int64
	Key     event.IdempotencyKey
}

func (l *Lock) free() bool { return l.Epoch == 0 }

const lockVersion = 1

// Encode returns the stored form.
//
// Layout: version u8, 1; epoch uvarint, 0 while free; holder str; leaseMs varint; idempotency key of the acquisition, 16
// bytes.
func (l *Lock) Encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 64)}}
	e.Byte(lockVersion)
	e.Uvarint(uint64(l.Epoch))
	e.Text(string(l.Holder))
	e.Varint(l.LeaseMs)
	e.Raw(l.Key[:])
	return e.B
}

func decodeLock(b []byte) (*Lock, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != lockVersion {
		return nil, unknownVersion("a lock", v, lockVersion)
	}
	l := &Lock{Epoch: event.Epoch(d.Uvarint()), Holder: event.HolderID(d.Text()), LeaseMs: d.Varint()}
	copy(l.Key[:], d.Take(16))
	return l, d.done("lock")
}

// LockView returns what the lessor, the loop on the leader that expires leases, must know of a lock. The lessor treats it like the
// lease of a run, so the name is in Run, and a free lock counts as ended. Renewed makes the lease time begin with this view.
func LockView(name event.LockName, l *Lock) command.LeaseView {
	v := command.LeaseView{Run: event.RunID(name), Lock: true, Ended: l.free(), Epoch: l.Epoch, Holder: l.Holder, LeaseMs: l.LeaseMs, Renewed: true}
	if !l.free() {
		v.State = event.LeaseStateHeld
	}
	return v
}
