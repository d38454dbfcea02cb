package projection

import (
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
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
	number := make(map[*chat.Message]int, t.conv.len)
	var table []*chat.Message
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
	table := make([]*chat.Message, d.count())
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

func (e *encoder) message(m *chat.Message) {
	e.Text(m.ID)
	e.Byte(byte(m.Role))
	e.Byte(byte(m.Kind))
	switch m.Kind {
	case chat.ContentText, chat.ContentJSON:
		e.Bytes(m.Text)
	case chat.ContentDoc:
		e.Bytes(m.Doc.AppendJSON(nil))
	}
	e.Text(m.Name)
	e.Flag(m.HasCalls)
	e.Uvarint(uint64(len(m.Calls)))
	for _, c := range m.Calls {
		e.Text(c.ID)
		e.Text(c.Name)
		e.Bytes(c.Args)
		e.Text(c.Encrypted)
		e.metadata(&c.Meta)
	}
	e.Text(m.ToolCallID)
	e.Text(m.ErrorText)
	e.Text(m.ActivityType)
	e.Text(m.Encrypted)
	e.Text(m.Subagent)
	e.Flag(m.Shared) // the message can be at several positions
	e.metadata(&m.Meta)
}

func (d *decoder) message() *chat.Message {
	m := &chat.Message{ID: d.jsonString(), Role: chat.Role(d.Byte()), Kind: chat.ContentKind(d.Byte())}
	switch m.Kind {
	case chat.ContentNone:
	case chat.ContentText, chat.ContentJSON:
		m.Text = d.bytesCopy()
	case chat.ContentDoc:
		m.Doc = jsonpatch.NewDocument(d.Bytes())
	default:
		d.Fail()
	}
	// An activity has a document as its content, and no other message has.
	if m.Role == chat.RoleNone || m.Role > chat.RoleOther || (m.Role == chat.RoleActivity) != (m.Kind == chat.ContentDoc) {
		d.Fail()
	}
	m.Name = d.jsonString()
	m.HasCalls = d.Flag()
	for range d.count() {
		c := &chat.ToolCall{ID: d.jsonString(), Name: d.jsonString(), Args: d.bytesCopy(), Encrypted: d.jsonString()}
		d.metadata(&c.Meta)
		m.Calls = append(m.Calls, c)
	}
	m.ToolCallID = d.jsonString()
	m.ErrorText = d.jsonString()
	m.ActivityType = d.jsonString()
	m.Encrypted = d.jsonString()
	m.Subagent = d.jsonString()
	m.Shared = d.Flag()
	d.metadata(&m.Meta)
	return m
}

func (e *encoder) metadata(m *chat.Metadata) {
	e.Flag(m.Set)
	e.Uvarint(uint64(len(m.Fields)))
	for _, mf := range m.Fields {
		e.Text(mf.Name)
		e.Text(mf.Value)
	}
}

func (d *decoder) metadata(m *chat.Metadata) {
	m.Set = d.Flag()
	for range d.count() {
		mf := chat.MetadataField{Name: d.jsonString(), Value: d.Text()}
		mf.Key = jsonbytes.KeyOf(mf.Name)
		m.Add(mf)
	}
}

func (e *encoder) chunkStreams(l *agui.ChunkStreams) {
	e.Uvarint(uint64(len(l.Open)))
	for _, stream := range l.Open {
		e.Byte(byte(stream.Kind))
		for _, s := range []string{stream.Subagent, stream.ID, stream.Role, stream.Name, stream.Parent} {
			e.Text(s)
		}
	}
}

func (d *decoder) chunkStreams(l *agui.ChunkStreams) {
	for range d.count() {
		stream := &agui.ChunkStream{Kind: agui.StreamKind(d.Byte())}
		for _, p := range []*string{&stream.Subagent, &stream.ID, &stream.Role, &stream.Name, &stream.Parent} {
			*p = d.jsonString()
		}
		stream.Owner, stream.Key = jsonbytes.KeyOf(stream.Subagent), jsonbytes.KeyOf(stream.ID)
		// A text stream has a role, and no other stream has.
		if stream.Kind < agui.StreamText || stream.Kind > agui.StreamReasoning || (stream.Kind == agui.StreamText) != (stream.Role != "") {
			d.Fail()
		}
		l.Open = append(l.Open, stream)
	}
}

func (e *encoder) spans(s *agui.Spans) {
	keys := s.Keys()
	e.Uvarint(uint64(len(keys)))
	for _, k := range keys {
		e.Byte(byte(k.Kind))
		e.Text(k.Owner)
		e.Text(k.ID)
		e.Text(s.Open[k].Start)
		e.Text(s.Open[k].End)
	}
}

func (d *decoder) spans(s *agui.Spans) {
	for range d.count() {
		k := agui.SpanKey{Kind: agui.SpanKind(d.Byte()), Owner: d.Text(), ID: d.Text()}
		s.Put(k, &agui.Span{Seq: s.Seq, Start: d.Text(), End: d.Text()})
	}
}
