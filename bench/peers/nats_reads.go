package main

import (
	"context"
	"fmt"

	natsclient "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// consumerReads reads a subject of NATS with ordered push consumers, which need neither requests nor acknowledgements.
type consumerReads struct {
	*natsClients
	leader jetstream.JetStream
}

// newNATSReads returns one of the two ways to read.
func newNATSReads(ctx context.Context, clients *natsClients, leader int, system string) (readService, error) {
	js, err := clients.connect(leader)
	if err != nil {
		return nil, err
	}
	if system == natsConsumer {
		return consumerReads{clients, js}, nil
	}
	config := streamConfig
	config.AllowDirect, config.RePublish = true, &jetstream.RePublish{Source: subject(0), Destination: republished}
	_, err = js.UpdateStream(ctx, config)
	return directReads{consumerReads{clients, js}}, err
}

func (s consumerReads) write(ctx context.Context, events [][]byte) (err error) {
	acks := make([]jetstream.PubAckFuture, len(events))
	for i, e := range events {
		if acks[i], err = s.leader.PublishAsync(subject(0), e); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func consume(conn *natsclient.Conn, got func()) (*natsclient.Subscription, error) {
	js, err := conn.JetStream()
	if err != nil {
		return nil, err
	}
	return js.Subscribe(subject(0), func(*natsclient.Msg) { got() }, natsclient.OrderedConsumer(), natsclient.BindStream(streamName))
}

func (s consumerReads) replay(ctx context.Context, events int) error {
	complete := make(chan struct{})
	sub, err := consume(s.leader.Conn(), func() {
		if events--; events == 0 {
			close(complete)
		}
	})
	if err != nil {
		return err
	}
	select {
	case <-complete:
		return sub.Unsubscribe()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s consumerReads) follow(_ context.Context, node int, got func()) error {
	js, err := s.connect(node)
	if err == nil {
		_, err = consume(js.Conn(), got)
	}
	return err
}

// directReads reads without consumers. A replay gets batches directly from the stream. Live readers subscribe to what the stream
// republishes, so they would have to fetch lost messages themselves.
type directReads struct{ consumerReads }

const (
	republished = "live"
	directBytes = 4 << 20 // of one batch
)

func (s directReads) replay(ctx context.Context, events int) error {
	conn := s.leader.Conn()
	sub, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return err
	}
	for n := 0; n < events; {
		request := fmt.Appendf(nil, `{"seq":%d,"next_by_subj":%q,"batch":10000,"max_bytes":%d}`, n+1, subject(0), directBytes)
		if err := conn.PublishRequest("$JS.API.DIRECT.GET."+streamName, sub.Subject, request); err != nil {
			return err
		}
		got, err := readBatch(ctx, sub)
		if err != nil {
			return err
		}
		n += got
	}
	return sub.Unsubscribe()
}

// readBatch counts the messages before the status that ends a batch.
func readBatch(ctx context.Context, sub *natsclient.Subscription) (int, error) {
	for n := 0; ; n++ {
		m, err := sub.NextMsgWithContext(ctx)
		if err != nil {
			return 0, err
		}
		if status := m.Header.Get("Status"); status == "204" {
			return n, nil
		} else if status != "" {
			return 0, fmt.Errorf("direct get: %s %s", status, m.Header.Get("Description"))
		}
	}
}

func (s directReads) follow(_ context.Context, node int, got func()) error {
	js, err := s.connect(node)
	if err != nil {
		return err
	}
	if _, err := js.Conn().Subscribe(republished, func(*natsclient.Msg) { got() }); err != nil {
		return err
	}
	return js.Conn().Flush()
}
