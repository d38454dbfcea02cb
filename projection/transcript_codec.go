package projection

// MarshalBinary returns the fold: the messages (each once), their places in the array, the calls whose arguments are
// being sent, the names, the open chunk streams, the open spans, the newest summary, and whether it has had a snapshot.
func (t *transcriptFold) MarshalBinary() ([]byte, error) {
	e := newEncoder(t.kind(), transcriptVersion, t.Size())
	number := make(map[*message]int, t.conv.len)
	var table []*message
	var places []int
	for n := t.conv.head; n != nil; n = n.next {
		i, ok := number[n.msg]
		if !ok {
			i = len(table)
			number[n.msg] = i
			table = append(table, n.msg)
		}
		places = append(places, i)
	}
	e.Uvarint(uint64(len(table)))
	for _, m := range table {
		e.message(m)
	}
	e.Uvarint(uint64(len(places)))
	for _, i := range places {
		e.Uvarint(uint64(i))
	}
	e.Uvarint(uint64(len(t.streaming)))
	for _, key := range sortedKeys(t.streaming) {
		e.Text(key)
		e.Flag(t.streaming[key])
	}
	e.names(&t.names)
	e.lanes(&t.lanes)
	e.spans(&t.spans)
	e.summary(&t.summary)
	e.Flag(t.hasSnapshot)
	return e.B, nil
}

func (t *transcriptFold) kind() Kind {
	if t.names.level15 {
		return KindLevel15Transcript
	}
	return KindTranscript
}

// UnmarshalBinary replaces the fold.
func (t *transcriptFold) UnmarshalBinary(data []byte) error {
	d, err := newDecoder(t.kind(), transcriptVersion, data)
	if err != nil {
		return err
	}
	n := newTranscript()
	table := make([]*message, d.count())
	for i := range table {
		table[i] = d.message()
	}
	for range d.count() {
		i := d.Uvarint()
		if i >= uint64(len(table)) {
			return ErrCorrupt
		}
		n.push(table[i])
	}
	for range d.count() {
		key := d.Text()
		n.streaming[key] = d.Flag()
	}
	d.names(&n.names)
	d.lanes(&n.lanes)
	d.spans(&n.spans)
	d.summary(&n.summary)
	n.hasSnapshot, n.names.level15 = d.Flag(), t.names.level15
	if err := d.end(); err != nil {
		return err
	}
	*t = *n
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
		e.Bytes(m.doc.appendJSON(nil))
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
	e.Text(m.sub)
	e.Flag(m.shared)
	e.metadata(&m.meta)
}

func (d *decoder) message() *message {
	m := &message{id: d.raw(), role: role(d.Byte()), kind: contentKind(d.Byte())}
	switch m.kind {
	case contentNone:
	case contentText, contentJSON:
		m.text = d.copy()
	case contentDoc:
		m.doc = newDocument(d.Bytes())
	default:
		d.Fail()
	}
	if m.role == roleNone || m.role > roleOther || (m.role == roleActivity) != (m.kind == contentDoc) {
		d.Fail()
	}
	m.name = d.raw()
	m.hasCalls = d.Flag()
	for range d.count() {
		c := &call{id: d.raw(), name: d.raw(), args: d.copy(), encrypted: d.raw()}
		d.metadata(&c.meta)
		m.calls = append(m.calls, c)
	}
	m.toolCallID = d.raw()
	m.errorText = d.raw()
	m.activityType = d.raw()
	m.encrypted = d.raw()
	m.sub = d.raw()
	m.shared = d.Flag()
	d.metadata(&m.meta)
	return m
}

func (e *encoder) metadata(m *metadata) {
	e.Flag(m.set)
	e.Uvarint(uint64(len(m.members)))
	for _, mb := range m.members {
		e.Text(mb.name)
		e.Text(mb.value)
	}
}

func (d *decoder) metadata(m *metadata) {
	m.set = d.Flag()
	for range d.count() {
		mb := member{name: d.raw(), value: d.Text()}
		mb.key = keyOf(mb.name)
		m.add(mb)
	}
}

func (e *encoder) lanes(l *lanes) {
	e.Uvarint(uint64(len(l.open)))
	for _, ln := range l.open {
		e.Byte(byte(ln.kind))
		for _, s := range []string{ln.sub, ln.id, ln.role, ln.name, ln.parent} {
			e.Text(s)
		}
	}
}

func (d *decoder) lanes(l *lanes) {
	for range d.count() {
		ln := &lane{kind: streamKind(d.Byte())}
		for _, p := range []*string{&ln.sub, &ln.id, &ln.role, &ln.name, &ln.parent} {
			*p = d.raw()
		}
		ln.owner, ln.key = keyOf(ln.sub), keyOf(ln.id)
		if ln.kind < streamText || ln.kind > streamReasoning || (ln.kind == streamText) != (ln.role != "") {
			d.Fail()
		}
		l.open = append(l.open, ln)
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
