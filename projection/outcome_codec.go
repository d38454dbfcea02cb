package projection

import "github.com/runlog/runlog/event/encoding"

// The stored forms of an [outcomeTracker], for checkpoints, and of a run's decisions and end, for the search index.

func (e *encoder) outcomes(t *outcomeTracker[string]) {
	e.Uvarint(uint64(len(t.calls)))
	for _, id := range sortedKeys(t.calls) {
		c := t.calls[id]
		e.Text(id)
		e.Raw([]byte{byte(c.result), byte(c.earlierResult), byte(c.verdict)})
		for _, flag := range c.flags() {
			e.Flag(*flag)
		}
	}
	e.Uvarint(uint64(len(t.requests)))
	for _, key := range sortedKeys(t.requests) {
		r := t.requests[key]
		e.Uint64(uint64(key))
		e.Text(r.run)
		writeSubjects(&e.Writer, r.subjects, e.Text)
		writeList(&e.Writer, r.siblings, e.Text)
	}
	writeList(&e.Writer, t.inRun, func(a attendedCall[string]) {
		e.Text(a.call)
		e.Flag(a.isStreamed)
		e.Byte(byte(a.verdict))
	})
}

func (d *decoder) outcomes(t *outcomeTracker[string]) {
	for range d.count() {
		c := t.facts(d.Text())
		c.result, c.earlierResult, c.verdict = resultKind(d.Byte()), resultKind(d.Byte()), verdict(d.Byte())
		for _, flag := range c.flags() {
			*flag = d.Flag()
		}
	}
	for range d.count() {
		key := interruptKey(d.Uint64())
		put(&t.requests, key, &request[string]{d.jsonString(), readSubjects(&d.Reader, d.Text), readList(&d.Reader, d.Text)})
	}
	t.inRun = readList(&d.Reader, func() attendedCall[string] { return attendedCall[string]{d.Text(), d.Flag(), verdict(d.Byte())} })
}

func (c *callFacts) flags() [5]*bool {
	return [...]*bool{&c.needsApproval, &c.isAdvisory, &c.waits, &c.isExpected, &c.mayHaveRun}
}

func writeDecisions(w *encoding.Writer, decisions []decision) {
	writeList(w, decisions, func(d decision) {
		w.Uint64(uint64(d.interrupt))
		w.Byte(byte(d.verdict))
		writeList(w, d.reviewed, func(v verdict) { w.Byte(byte(v)) })
	})
}

func readDecisions(r *encoding.Reader) []decision {
	readVerdict := func() verdict { return verdict(r.Byte()) }
	return readList(r, func() decision { return decision{interruptKey(r.Uint64()), readVerdict(), readList(r, readVerdict)} })
}

func writeRunEnd(w *encoding.Writer, end *runEnd[CallKey]) {
	writeCall := func(call CallKey) { w.Uint64(uint64(call)) }
	w.Byte(byte(end.kind))
	writeList(w, end.pending, writeCall)
	writeList(w, end.raised, func(r raisedInterrupt[CallKey]) {
		w.Uint64(uint64(r.interrupt))
		writeSubjects(w, r.subjects, writeCall)
		w.Flag(r.reviewsOtherCalls)
	})
}

func readRunEnd(r *encoding.Reader) runEnd[CallKey] {
	readCall := func() CallKey { return CallKey(r.Uint64()) }
	return runEnd[CallKey]{endKind(r.Byte()), readList(r, readCall), readList(r, func() raisedInterrupt[CallKey] {
		return raisedInterrupt[CallKey]{interruptKey(r.Uint64()), readSubjects(r, readCall), r.Flag()}
	})}
}

func writeSubjects[K comparable](w *encoding.Writer, subjects []subject[K], writeCall func(K)) {
	writeList(w, subjects, func(s subject[K]) {
		writeCall(s.call)
		w.Byte(byte(s.role))
		w.Uvarint(uint64(s.position))
	})
}

func readSubjects[K comparable](r *encoding.Reader, readCall func() K) []subject[K] {
	return readList(r, func() subject[K] {
		s := subject[K]{readCall(), subjectRole(r.Byte()), int(r.Uvarint())}
		if s.position < 0 {
			r.Fail()
		}
		return s
	})
}

func writeList[T any](w *encoding.Writer, list []T, write func(T)) {
	w.Uvarint(uint64(len(list)))
	for _, element := range list {
		write(element)
	}
}

func readList[T any](r *encoding.Reader, read func() T) (list []T) {
	for range r.Count(1) {
		list = append(list, read())
	}
	return list
}
