package stored

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A label is a field of the metadata of a run or a thread. The index of labels finds runs and threads by these fields, and runs by
// their agent. It also lists the runs with a recorded start. Its keys have only hashes of names and values. It names candidates, and the caller checks each of them. So an
// outdated entry does no harm.
//
// Each node builds its own index, and exports do not contain it. A flush, which writes recent changes to Badger, also updates the
// index. [Store.IndexLabels] adds the runs and threads that are older than the index. It begins only when the cluster has
// [command.LevelRetries]. Until then, the node could go back to a version whose flushes do not update the index.

// labelsMark is the key of the progress of [Store.IndexLabels]: whether the index is complete, and the key at which to continue.
var labelsMark = []byte{keyRunLabel}

// labelIndex returns the prefix of the keys of one label. The hash includes the length of the name, so that "ab"="c" differs from
// "a"="bc".
func labelIndex(kind byte, name, value string) []byte {
	fp := FingerprintOf(fmt.Sprintf("%d %s%s", len(name), name, value))
	return append([]byte{kind}, fp[:]...)
}

// agentLabel is the name under which a run's agent is indexed. It is not UTF-8, so no field of metadata can have it.
const agentLabel = "\xffagent"

// recordedLabel is the name under which the runs with a recorded start are indexed.
const recordedLabel = "\xffrecorded"

// RecordedIndex returns the prefix under which the runs with a recorded start are listed. [RecordedStartAt] reads its entries.
func RecordedIndex() []byte { return labelIndex(keyRunLabel, recordedLabel, "") }

// RecordedStartAt returns the recorded start in an entry of [RecordedIndex].
func RecordedStartAt(txn *badger.Txn, item *badger.Item) (event.Time, error) {
	sealed, err := badgerdb.Sealed(txn, item)
	if err != nil {
		return 0, err
	}
	value, err := badgerdb.Unseal(item.Key(), sealed)
	if err != nil {
		return 0, err
	}
	d := Decoder{encoding.Read(value)}
	return event.Time(d.Varint()), d.done("recorded start")
}

// RunIndexes returns the prefixes under which a run with these labels and this agent is listed. Each key ends with the run's
// stream id (SID), which is its internal id.
func RunIndexes(labels event.Labels, agent event.AgentName) (indexes [][]byte) {
	for name, value := range labels.All() {
		indexes = append(indexes, labelIndex(keyRunLabel, name, value))
	}
	if agent != "" {
		indexes = append(indexes, labelIndex(keyRunLabel, agentLabel, string(agent)))
	}
	return indexes
}

// ThreadIndexes is [RunIndexes] for threads. Each key ends with the hash of the thread, and its value is the thread's id.
func ThreadIndexes(labels event.Labels) (indexes [][]byte) {
	for name, value := range labels.All() {
		indexes = append(indexes, labelIndex(keyThreadLabel, name, value))
	}
	return indexes
}

// labelSource is the part of a run or thread from which its labels come.
type labelSource struct {
	metadata []byte
	agent    event.AgentName
	recorded event.Time
}

// keys returns the keys of the index for one run or thread. subject is the run's stream id, or the thread's hash.
func (l labelSource) keys(kind byte, subject [16]byte) map[string]bool {
	if len(l.metadata) == 0 && l.agent == "" && l.recorded == 0 {
		return nil
	}
	keys := make(map[string]bool)
	labels := event.LabelsIn(l.metadata)
	if l.agent != "" {
		labels[agentLabel] = string(l.agent)
	}
	if l.recorded != 0 {
		labels[recordedLabel] = ""
	}
	for name, value := range labels {
		keys[string(append(labelIndex(kind, name, value), subject[:]...))] = true
	}
	return keys
}

func (r *Run) labelSource() labelSource {
	if r == nil {
		return labelSource{}
	}
	return labelSource{r.Metadata, r.Agent(), r.Recorded.StartedAt}
}

// relabelRun replaces the entries of a run. Their value is its recorded start, if it has one.
func (w *Writer) relabelRun(s StreamID, was, now labelSource) {
	var value Encoder
	if now.recorded != 0 {
		value.Varint(int64(now.recorded))
	}
	w.relabel(keyRunLabel, s, value.B, was, now)
}

// Relabel must be called before a run's metadata or agent changes. It records the labels that Badger has indexed, so that the flush
// can remove their entries. A run that was created in this overlay (the changes that are not flushed yet) has none.
func (o *Overlay) Relabel(r *Run) {
	if _, recorded := o.relabelled[r.SID]; !recorded && o.Changed[r.SID]&ChangeCreated == 0 {
		o.relabelled[r.SID] = r.labelSource()
	}
}

// GrowByLabels adds the index entries of metadata to the overlay's size. Apply does not parse the metadata, so this estimates their
// number by counting `":`, which ends the name of each JSON field.
func (o *Overlay) GrowByLabels(metadata []byte) {
	const keyBytes = 1 + 16 + 16 // the kind, the label's hash, and the run or thread
	labels := bytes.Count(metadata, []byte(`":`))
	o.Keys, o.Bytes = o.Keys+labels, o.Bytes+labels*(keyBytes+keyOverhead)
}

// relabel replaces the entries of one run or thread.
func (w *Writer) relabel(kind byte, subject [16]byte, value []byte, was, now labelSource) {
	old := was.keys(kind, subject)
	for key := range now.keys(kind, subject) {
		if !old[key] {
			w.Put([]byte(key), slices.Clip(value))
		}
		delete(old, key)
	}
	for key := range old {
		w.del([]byte(key))
	}
}

// HasLabels reports whether the index is complete.
func HasLabels(txn *badger.Txn) (bool, error) {
	complete, _, err := readLabelsMark(txn)
	return complete, err
}

func readLabelsMark(txn *badger.Txn) (complete bool, from []byte, err error) {
	value, found, err := badgerdb.LookUp(txn, labelsMark)
	if err != nil || !found {
		return false, []byte{keyThreadHead}, err
	}
	d := Decoder{encoding.Read(value)}
	return d.Flag(), slices.Clone(d.Bytes()), d.done("mark of the index of labels")
}

// IndexLabels continues to build the index: first for the threads, then for the runs. It reads and writes about maxKeys keys.
// If a run or thread changes in the meantime, the flush of that change indexes it.
func (s *Store) IndexLabels(maxKeys int) (complete bool, err error) {
	err = s.Update(func(txn *badger.Txn) error {
		var from []byte
		if complete, from, err = readLabelsMark(txn); complete || err != nil {
			return err
		}
		// pairs only collects the writes, so that they can be counted. They go into the transaction after the scan.
		pairs := &LargeFlush{}
		w, seen, kind := Writer{To: pairs}, 0, from[0]
		more := func() bool { return seen+len(pairs.Pairs) < maxKeys }
		err := badgerdb.ScanFrom(txn, []byte{kind}, from, func(key, value []byte) (bool, error) {
			from, seen = append(slices.Clone(key), 0), seen+1 // with a zero byte appended, it is the next possible key
			err := w.labelHead(txn, key, value)
			return more(), err
		})
		if err != nil {
			return err
		}
		// The scan has reached the last key of this kind. After the threads come the runs, and after the runs the index is complete.
		if more() {
			complete, from = kind == KeyHead, []byte{KeyHead}
		}
		mark := Encoder{}
		mark.Flag(complete)
		mark.Text(string(from))
		w.Put(labelsMark, mark.B)
		for _, p := range pairs.Pairs {
			if err := p.writeTo(txn); err != nil {
				return err
			}
		}
		return w.Err
	})
	return complete && err == nil, err
}

// labelHead adds the index entries for a head, which is the stored state of a run (under KeyHead) or of a thread.
func (w *Writer) labelHead(txn *badger.Txn, key, value []byte) error {
	if key[0] == KeyHead {
		r, err := headRun(txn, LogOfKey(key), value)
		w.relabelRun(LogOfKey(key), labelSource{}, r.labelSource())
		return err
	}
	if len(key) != len(ThreadHeadKey(Fingerprint{})) {
		return nil // a position in the thread
	}
	t, err := decodeThread(value)
	w.relabel(keyThreadLabel, Fingerprint(key[1:]), []byte(t.ID), labelSource{}, labelSource{metadata: []byte(t.Metadata)})
	return err
}

// Intersect finds the runs or threads that have all of several labels. Each prefix begins a sorted list of keys, which end with a
// subject of 16 bytes. Intersect calls visit with each subject that is in all lists, until visit returns false. It begins at from.
// item is the subject's entry in the first list. The cost depends on the shortest of the lists.
func Intersect(txn *badger.Txn, prefixes [][]byte, from [16]byte, reverse bool, visit func(subject [16]byte, item *badger.Item) bool) {
	lists := make([]*badger.Iterator, len(prefixes))
	for i, prefix := range prefixes {
		opt := badger.DefaultIteratorOptions
		opt.Prefix, opt.Reverse, opt.PrefetchValues = prefix, reverse, false
		lists[i] = txn.NewIterator(opt)
		defer lists[i].Close()
	}
	// This is a leapfrog join. from is the candidate, and agree counts the lists in a row that have it. Each list in turn seeks to the
	// candidate. If it finds a later subject instead, that becomes the candidate.
	for i, agree := 0, 0; ; i = (i + 1) % len(lists) {
		it := lists[i]
		it.Seek(append(slices.Clone(prefixes[i]), from[:]...))
		for ; it.Valid(); it.Next() {
			if key := it.Item().Key(); !bytes.HasSuffix(key, from[:]) {
				from, agree = [16]byte(key[len(key)-16:]), 0
			}
			if agree++; agree < len(lists) {
				break
			}
			if !visit(from, lists[0].Item()) {
				return
			}
		}
		if !it.Valid() {
			return
		}
	}
}
