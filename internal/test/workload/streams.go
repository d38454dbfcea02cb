package workload

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The moves of clients that use the Durable Streams protocol.

// Streams and Subscriptions have all names that a workload uses.
var (
	Streams       = []event.StreamName{"a", "b", "c", "wakes"}
	Subscriptions = []command.SubscriptionID{"u", "acme:u"}
)

// runMessages draws bare events, or records whose numbers begin near seq.
func runMessages(w *Workload, seq event.Offset, raws []string) command.RunMessages {
	m := command.RunMessages{Events: parse(raws...)}
	if w.oneIn(2) {
		for i := range m.Events {
			m.Seqs = append(m.Seqs, uint64(seq)+uint64(i)+sometimes[uint64](w, 6, 1))
			m.Events[i].Raw = event.Wrap(nil, m.Seqs[i], m.Events[i].Raw)
		}
	}
	return m
}

func openRunStream(w *Workload) {
	r, ok := w.run(exists)
	if !ok || w.oneIn(2) {
		r = event.Run{RunID: w.newRun(), ThreadID: w.thread(), Epoch: sometimes[event.Epoch](w, 8, 1)}
	}
	first := of(w, started, beginning(w, r.ThreadID, ""), resuming(w, r.ThreadID))
	w.send(&command.OpenRunStream{
		Run: r.RunID, Thread: of(w, "", r.ThreadID, r.ThreadID, w.thread()), Epoch: sometimes(w, 3, &r.Epoch), Holder: sometimes(w, 2, w.holder()),
		LeaseMs: 1000, TakeoverMs: w.ms(), Closed: w.oneIn(8), Records: w.oneIn(2), Key: w.key(), Sender: w.sender(),
		Messages: runMessages(w, 0, of(w, nil, []string{first}, []string{first}, []string{first, finished})),
	})
}

func appendRunStream(w *Workload) {
	r, ok := w.run(of(w, open, open, exists))
	if !ok {
		return
	}
	raws := of(w, nil, content(w), content(w), []string{finished})
	w.send(&command.AppendRunStream{
		Run: r.RunID, Epoch: sometimes(w, 2, &r.Epoch), Holder: w.holder(), LeaseMs: sometimes[int64](w, 3, 3000),
		Messages: runMessages(w, r.Tail, raws), Close: raws == nil || w.oneIn(6), Seq: of(w, "", "", "1", "2"), Producer: w.producer(),
	})
}

func messages(w *Workload) [][]byte { return [][]byte{[]byte("1"), []byte("2")}[:w.rnd.IntN(3)] }

// stream draws a name. The other fields are empty if the stream does not exist.
func stream(w *Workload) command.Stream {
	name := of(w, Streams...)
	s, _ := w.state.Stream(context.Background(), name)
	s.Name = name
	return s
}

func streamCreation(w *Workload) *command.CreateStream {
	c := &command.CreateStream{
		Name: of(w, Streams...), ContentType: of(w, "", "", command.JSONContentType, "text/plain"), Closed: w.oneIn(10), Messages: messages(w), Key: w.key(),
	}
	if c.TTLSeconds = sometimes(w, 4, new(of[int64](w, 1, 5))); c.TTLSeconds == nil {
		c.ExpiresAt = sometimes(w, 5, new(w.soon()))
	}
	return c
}

func createStream(w *Workload) { w.send(streamCreation(w)) }

func fork(w *Workload) {
	c, source, at := streamCreation(w), stream(w), sometimes(w, 3, new(event.Offset(w.rnd.IntN(4))))
	c.Fork = &command.Fork{Source: source.Name, Generation: of(w, "", source.Generation, stream(w).Generation), At: at, Requested: at}
	if r, ok := w.run(ended); ok && w.oneIn(2) {
		c.Fork.Source, c.Fork.OfRun, c.Fork.Generation = event.StreamName(r.RunID), true, ""
	}
	w.send(c)
}

func appendStream(w *Workload) {
	s, all := stream(w), messages(w)
	if len(all) > 0 || w.oneIn(4) {
		w.sendIf(command.Condition{Stream: s.Name}, command.StreamVersion{Generation: s.Generation, Tail: s.Tail}, &command.AppendStream{
			Name: s.Name, ContentType: s.ContentType + sometimes(w, 15, "x"), Messages: all, Close: len(all) == 0 || w.oneIn(20),
			Seq: of(w, "", "", "", "1", "2"), Producer: w.producer(),
		})
	}
}

func endStream(w *Workload) {
	s := stream(w)
	w.sendOne(command.DeleteStream{Name: s.Name}, command.DeleteStream{Name: s.Name},
		command.TouchStream{Name: s.Name, Generation: s.Generation}, command.ExpireStream{Name: s.Name, Generation: s.Generation})
}

func subscribe(w *Workload) {
	c := command.Subscribe{ID: of(w, Subscriptions...), Key: w.key(), Keys: command.SigningKeys{Seed: [32]byte{1}}, Config: of(w,
		command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "*", URL: "http://h", LeaseMs: 1000},
		command.SubscriptionConfig{Type: command.SubscriptionWebhook, Ready: &command.ReadyRuns{Agent: "a"}, URL: "http://h"},
		command.SubscriptionConfig{Type: command.SubscriptionPullWake, Pattern: "b", Streams: []event.StreamName{"a"}, WakeStream: "wakes", LeaseMs: 1000},
		command.SubscriptionConfig{Type: command.SubscriptionPullWake, Pattern: "*", WakeStream: "wakes", LeaseMs: 1000},
	)}
	owned := &command.OwnedSubscribe{Subscribe: c, Owner: w.keyID()} // its key is often missing
	w.sendOne(&c, &c, owned, owned, command.Unsubscribe{ID: c.ID})
}

func link(w *Workload) {
	w.send(&command.LinkStreams{ID: of(w, Subscriptions...), Add: []event.StreamName{of(w, Streams...)}, Remove: sometimes(w, 2, []event.StreamName{of(w, Streams...)})})
}

func consume(w *Workload) {
	id := of(w, Subscriptions...)
	s, _ := w.state.Subscription(context.Background(), id) // the commands are also sent for an unknown one
	ack := &command.AckWake{ID: id, Generation: s.Generation, WakeID: s.WakeID, Done: !w.oneIn(3)}
	for _, linked := range s.Streams {
		ack.Acks = append(ack.Acks, command.Ack{Stream: linked.Name, Offset: of(w, linked.Tail, linked.Tail, linked.Acked) + sometimes[event.Offset](w, 12, 1)})
	}
	claim := command.ClaimWake{ID: id, Worker: string(w.holder())}
	w.sendOne(ack, ack, claim, claim, command.ExpireWake{ID: id, Generation: s.Generation}, command.NoteWebhook{ID: id, Failing: w.oneIn(2)})
}
