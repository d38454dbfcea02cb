package projection

import (
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// MarshalBinary returns a checkpoint of the transcript, from which its computation can continue. It has, in this order: the
// messages (each once), their order in the transcript, the calls whose arguments are being sent, the unique ids, the open chunk
// streams, the open spans (what has had a START event and no END yet), the newest summary, what snapshots have removed,
// whether a MESSAGES_SNAPSHOT came, and the outcomes.
func (t *transcriptFold) MarshalBinary() ([]byte, error) {
	e := newEncoder(t.kind(), transcriptVersion, t.Size())
	// One message can be at several positions of the array. So table has each message once, and order has an index for each position.
	number := make(map[*message]int, t.conv.len)
	var table []*message
	var order []int
	for n := t.conv.head; n != nil; n = n.next {
		i, ok := number[n.msg]
		if !ok {
			i = len(table)
			number[n.msg] = i
			table = append(table, n.msg)
		}
		order = append(order, i)
	}
	e.Uvarint(uint64(len(table)))
	for _, m := range table {
		e.message(m)
	}
	e.Uvarint(uint64(len(order)))
	for _, i := range order {
		e.Uvarint(uint64(i))
	}
	e.Uvarint(uint64(len(t.streaming)))
	for _, key := range sortedKeys(t.streaming) {
		e.Text(key)
		e.Flag(t.streaming[key]) // true: the call was started again, so its next arguments replace the old ones
	}
	e.uniqueIDs(&t.ids)
	e.chunkStreams(&t.chunks)
	e.spans(&t.spans)
	e.summary(&t.summary)
	e.Uvarint(uint64(len(t.removedBy)))
	for _, key := range sortedKeys(t.removedBy) {
		e.Text(key)
		e.Uvarint(t.removedBy[key])
	}
	e.Flag(t.hasSnapshot)
	e.outcomes(&t.outcomes)
	return e.B, nil
}

// kind tells a checkpoint by the present rules from one by the rules of older runs: see [KindLevel15Transcript].
func (t *transcriptFold) kind() Kind {
	switch {
	case t.ids.level15:
		return KindLevel15Transcript
	case t.ids.level17:
		return KindLevel17Transcript
	case t.ids.level18:
		return KindLevel18Transcript
	}
	return KindTranscript
}

// UnmarshalBinary replaces the fold.
func (t *transcriptFold) UnmarshalBinary(data []byte) error {
	d, err := newDecoder(t.kind(), transcriptVersion, data)
	if err != nil {
		return err
	}
	loaded := newTranscript()
	table := make([]*message, d.count())
	for i := range table {
		table[i] = d.message()
	}
	for range d.count() {
		i := d.Uvarint()
		if i >= uint64(len(table)) {
			return ErrCorrupt
		}
		loaded.push(table[i])
	}
	for range d.count() {
		key := d.Text()
		loaded.streaming[key] = d.Flag()
	}
	d.uniqueIDs(&loaded.ids)
	d.chunkStreams(&loaded.chunks)
	d.spans(&loaded.spans)
	d.summary(&loaded.summary)
	for range d.count() {
		key := d.Text()
		put(&loaded.removedBy, key, d.Uvarint())
	}
	loaded.hasSnapshot, loaded.ids.olderRules = d.Flag(), t.ids.olderRules
	d.outcomes(&loaded.outcomes)
	if err := d.end(); err != nil {
		return err
	}
	*t = *loaded
	return nil
}

func (e *encoder) message(m *message) {
	e.Text(m.id)
	e.Byte(byte(m.role))
	e.Byte(byte(m.kind))
	switch m.kind {
	case contentText, contentJSON:
		e.Bytes(m.text)
	case contentDoc:
		e.Bytes(m.doc.AppendJSON(nil))
	}
	e.Text(m.name)
	e.Flag(m.hasCalls)
	e.Uvarint(uint64(len(m.calls)))
	for _, c := range m.calls {
		e.Text(c.id)
		e.Text(c.name)
		e.Bytes(c.args)
		e.Text(c.encrypted)
		e.metadata(&c.meta)
	}
	e.Text(m.toolCallID)
	e.Text(m.errorText)
	e.Text(m.activityType)
	e.Text(m.encrypted)
	e.Text(m.subagent)
	e.Flag(m.shared) // the message can be at several positions
	e.metadata(&m.meta)
}

func (d *decoder) message() *message {
	m := &message{id: d.jsonString(), role: role(d.Byte()), kind: contentKind(d.Byte())}
	switch m.kind {
	case contentNone:
	case contentText, contentJSON:
		m.text = d.bytesCopy()
	case contentDoc:
		m.doc = jsonpatch.NewDocument(d.Bytes())
	default:
		d.Fail()
	}
	// An activity has a document as its content, and no other message has.
	if m.role == roleNone || m.role > roleOther || (m.role == roleActivity) != (m.kind == contentDoc) {
		d.Fail()
	}
	m.name = d.jsonString()
	m.hasCalls = d.Flag()
	for range d.count() {
		c := &call{id: d.jsonString(), name: d.jsonString(), args: d.bytesCopy(), encrypted: d.jsonString()}
		d.metadata(&c.meta)
		m.calls = append(m.calls, c)
	}
	m.toolCallID = d.jsonString()
	m.errorText = d.jsonString()
	m.activityType = d.jsonString()
	m.encrypted = d.jsonString()
	m.subagent = d.jsonString()
	m.shared = d.Flag()
	d.metadata(&m.meta)
	return m
}

func (e *encoder) metadata(m *metadata) {
	e.Flag(m.set)
	e.Uvarint(uint64(len(m.fields)))
	for _, mf := range m.fields {
		e.Text(mf.name)
		e.Text(mf.value)
	}
}

func (d *decoder) metadata(m *metadata) {
	m.set = d.Flag()
	for range d.count() {
		mf := metadataField{name: d.jsonString(), value: d.Text()}
		mf.key = jsonbytes.KeyOf(mf.name)
		m.add(mf)
	}
}

func (e *encoder) chunkStreams(l *chunkStreams) {
	e.Uvarint(uint64(len(l.open)))
	for _, stream := range l.open {
		e.Byte(byte(stream.kind))
		for _, s := range []string{stream.subagent, stream.id, stream.role, stream.name, stream.parent} {
			e.Text(s)
		}
	}
}

func (d *decoder) chunkStreams(l *chunkStreams) {
	for range d.count() {
		stream := &chunkStream{kind: streamKind(d.Byte())}
		for _, p := range []*string{&stream.subagent, &stream.id, &stream.role, &stream.name, &stream.parent} {
			*p = d.jsonString()
		}
		stream.owner, stream.key = jsonbytes.KeyOf(stream.subagent), jsonbytes.KeyOf(stream.id)
		// A text stream has a role, and no other stream has.
		if stream.kind < streamText || stream.kind > streamReasoning || (stream.kind == streamText) != (stream.role != "") {
			d.Fail()
		}
		l.open = append(l.open, stream)
	}
}

func (e *encoder) spans(s *spans) {
	keys := s.keys()
	e.Uvarint(uint64(len(keys)))
	for _, k := range keys {
		e.Byte(byte(k.kind))
		e.Text(k.owner)
		e.Text(k.id)
		e.Text(s.open[k].start)
		e.Text(s.open[k].end)
	}
}

func (d *decoder) spans(s *spans) {
	for range d.count() {
		k := spanKey{kind: spanKind(d.Byte()), owner: d.Text(), id: d.Text()}
		s.put(k, &span{seq: s.seq, start: d.Text(), end: d.Text()})
	}
}
