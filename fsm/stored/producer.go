package stored

import (
	"fmt"
	"slices"
	"sort"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/grammar"
)

// A producer is a writer that numbers its appends, so that a retry is written only once. For that, each log (a run or a stream)
// stores the last appends of each of its producers. All appends with an idempotency key belong to the producer without an id.

const (
	// MaxProducers bounds the producers that a run stores.
	MaxProducers = 1024
	// ProducerRetention is how long a producer is stored at least after its last append. The times of Raft entries measure it.
	ProducerRetention event.Time = 24 * 60 * 60 * 1000
	// maxRemembered is how many of a producer's last appends keep their offsets and body hash.
	maxRemembered = 32
	// maxProducerBytes estimates an encoded producer without its id, for the size of an overlay.
	maxProducerBytes = 64 + maxRemembered*16
)

// Producer is what a run stores of an idempotent producer (Durable Streams, section 5.2.1).
// A value is replaced, never changed in place, because a flush can be reading it.
type Producer struct {
	ID       event.ProducerID
	Epoch    uint64
	LastSeq  uint64
	lastTime event.Time
	// recent holds the last appends, oldest first; the last one is LastSeq's.
	recent []Remembered
	// keys has the idempotency key of each of these, and is empty if the producer has an id.
	keys      []event.IdempotencyKey
	Forgotten bool // see [Admit]. Its key is not deleted, because Badger's compaction can bring a deleted key back
}

// Remembered is one stored append of a producer. A retry of the request gets the same offsets.
type Remembered struct {
	First event.Offset
	Tail  event.Offset
	Body  uint64 // see [command.HashBody]
}

// Next returns the producer after one more append. ref has the producer's id, epoch and sequence number from the request. p is
// nil for a new producer. A new epoch begins without stored appends.
func (p *Producer) Next(ref *event.Producer, now event.Time, r Remembered) *Producer {
	n := &Producer{ID: ref.ID, Epoch: ref.Epoch, LastSeq: ref.Seq, lastTime: now}
	if p != nil && p.Epoch == ref.Epoch {
		keep := p.recent
		if len(keep) >= maxRemembered {
			keep = keep[len(keep)-maxRemembered+1:]
		}
		n.recent = append(make([]Remembered, 0, len(keep)+1), keep...)
	}
	n.recent = append(n.recent, r)
	if !ref.Numbered() {
		if p != nil {
			n.keys = slices.Clone(p.keys[len(p.keys)-len(n.recent)+1:])
		}
		n.keys = append(n.keys, ref.Key)
	}
	return n
}

// Lookup finds the append with that sequence number, at the producer's present epoch.
func (p *Producer) Lookup(seq uint64) (Remembered, bool) {
	// back is how many appends came after the wanted one.
	if back := p.LastSeq - seq; seq <= p.LastSeq && back < uint64(len(p.recent)) {
		return p.recent[uint64(len(p.recent))-1-back], true
	}
	return Remembered{}, false
}

// SeqOf returns the sequence number for an append with an idempotency key: that of the stored append with this key, or else
// the next one. p is the producer without an id, or nil if the log has had no such append.
func (p *Producer) SeqOf(key event.IdempotencyKey) uint64 {
	if p == nil {
		return 0
	}
	next := p.LastSeq + 1
	if i := slices.Index(p.keys, key); i >= 0 {
		return next - uint64(len(p.keys)-i)
	}
	return next
}

// encode returns the stored form.
//
// Layout: id str; forgotten flag; epoch uvarint; last sequence number uvarint; time of the last append varint; count
// uvarint, at most 32; per stored append, oldest first: first offset uvarint; number of events uvarint; body hash u64;
// and if the id is empty, the idempotency key.
func (p *Producer) encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 64+16*len(p.recent))}}
	e.Text(string(p.ID))
	e.Flag(p.Forgotten)
	e.Uvarint(p.Epoch)
	e.Uvarint(p.LastSeq)
	e.Varint(int64(p.lastTime))
	e.Uvarint(uint64(len(p.recent)))
	for i, r := range p.recent {
		e.Uvarint(uint64(r.First))
		e.Uvarint(uint64(r.Tail - r.First))
		e.Uint64(r.Body)
		if p.ID == "" {
			e.B = append(e.B, p.keys[i][:]...)
		}
	}
	return e.B
}

func decodeProducer(b []byte) (*Producer, error) {
	d := Decoder{encoding.Read(b)}
	p := &Producer{ID: event.ProducerID(d.Text()), Forgotten: d.Flag(), Epoch: d.Uvarint(), LastSeq: d.Uvarint(), lastTime: event.Time(d.Varint())}
	n := d.Uvarint()
	if n > maxRemembered {
		return nil, fmt.Errorf("%w: producer remembers %d appends", ErrDamaged, n)
	}
	for range n {
		r := Remembered{First: event.Offset(d.Uvarint())}
		r.Tail = r.First + event.Offset(d.Uvarint())
		r.Body = d.Uint64()
		if p.ID == "" {
			var key event.IdempotencyKey
			copy(key[:], d.Take(16))
			p.keys = append(p.keys, key)
		}
		p.recent = append(p.recent, r)
	}
	return p, d.done("producer")
}

// producerHash names a producer in keys.
func producerHash(id event.ProducerID) grammar.IDHash { return grammar.IDHash(FingerprintOf(id)) }

// Admit decides whether a log with these producers can have one more. If the log is at its limit, Admit returns the producer
// to forget: the one that has been idle longest, and at least for [ProducerRetention]. It reports false if there is none.
// Ties are broken by id, so that every node forgets the same one.
func Admit(all map[event.ProducerID]*Producer, now event.Time) (forget event.ProducerID, ok bool) {
	if len(all) < MaxProducers {
		return "", true
	}
	old := make([]*Producer, 0, 8)
	for _, p := range all {
		if p.lastTime <= now-ProducerRetention {
			old = append(old, p)
		}
	}
	if len(old) == 0 {
		return "", false
	}
	sort.Slice(old, func(i, j int) bool {
		if old[i].lastTime != old[j].lastTime {
			return old[i].lastTime < old[j].lastTime
		}
		return old[i].ID < old[j].ID
	})
	return old[0].ID, true
}
