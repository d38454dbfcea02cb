package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"
)

// tokenEvery is the time between two tokens of a chat: a model makes 30 in a second.
const tokenEvery = time.Second / 30

// chatService is a system that carries chats.
type chatService interface {
	// open starts chat i and its reader. The reader passes all that it gets to read, in whole events. send appends a JSON
	// array of events, and waits for the acknowledgement.
	open(ctx context.Context, i int, read func([]byte)) (send func([]byte) error, err error)
	// close ends all chats.
	close()
}

// writerNode and readerNode spread the chats over three nodes, as a load balancer does. All nine pairs are equally common.
func writerNode(chat int) int { return chat % 3 }
func readerNode(chat int) int { return chat / 3 % 3 }

// chat has one writer and one reader. Each token contains the time at which it was due, so a slow system cannot hide its
// delay by slowing the writer down.
type chat struct {
	tokens   int
	send     func([]byte) error
	complete chan struct{} // closed when the reader has all tokens

	mu     sync.Mutex
	delays []time.Duration
}

// dueMember is the last field of a token. Its value is in microseconds.
const dueMember = `"timestamp":`

// write sends the tokens. It has one append in flight. Tokens that become due meanwhile go into the next one.
func (c *chat) write(ctx context.Context) error {
	due := time.Now().Add(rand.N(tokenEvery))
	for left := c.tokens; left > 0 && ctx.Err() == nil; {
		time.Sleep(time.Until(due))
		events, separator := []byte(nil), '['
		for now := time.Now(); left > 0 && !due.After(now); left-- {
			events = fmt.Appendf(events, `%c{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":" %04x",%s%d}`, separator, rand.N(1<<16), dueMember, due.UnixMicro())
			due, separator = due.Add(tokenEvery), ','
		}
		if err := c.send(append(events, ']')); err != nil {
			return err
		}
	}
	return nil
}

// read notes the delay of each token in text.
func (c *chat) read(text []byte) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rest := range bytes.Split(text, []byte(dueMember))[1:] {
		digits, _, _ := bytes.Cut(rest, []byte("}"))
		due, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil {
			continue // the token counts as lost
		}
		if c.delays = append(c.delays, now.Sub(time.UnixMicro(due))); len(c.delays) == c.tokens {
			close(c.complete)
		}
	}
}

// await returns the delays when the reader has all tokens, or when ctx ends.
func (c *chat) await(ctx context.Context) []time.Duration {
	select {
	case <-c.complete:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.delays)
}

const (
	// settleFor is the pause between opening the chats and their first tokens.
	settleFor = 300 * time.Millisecond
	// lateBy limits how much longer than planned a measurement can take.
	lateBy = 20 * time.Second
)

// runChats lets n chats make tokens for the time d. It fails unless the readers get as many tokens as were sent. busy returns
// the processor time that the servers have used.
func runChats(ctx context.Context, s chatService, n int, d time.Duration, busy func() time.Duration) (point, error) {
	defer s.close()
	tokens := max(int(d/tokenEvery), 1)
	chats, errs := make([]*chat, n), make([]error, n)
	for i := range chats {
		chats[i] = &chat{tokens: tokens, complete: make(chan struct{})}
		var err error
		if chats[i].send, err = s.open(ctx, i, chats[i].read); err != nil {
			return point{}, fmt.Errorf("open chat %d: %w", i, err)
		}
	}
	time.Sleep(settleFor)

	ctx, cancel := context.WithTimeout(ctx, d+lateBy)
	defer cancel()
	began, busyBefore := time.Now(), busy()
	var writers sync.WaitGroup
	for i, c := range chats {
		writers.Go(func() { errs[i] = c.write(ctx) })
	}
	writers.Wait()
	if err := errors.Join(errs...); err != nil {
		return point{}, err
	}
	var delays []time.Duration
	for i, c := range chats {
		got := c.await(ctx)
		if len(got) != tokens {
			return point{}, fmt.Errorf("the reader of chat %d got %d of %d tokens", i, len(got), tokens)
		}
		delays = append(delays, got...)
	}
	elapsed := time.Since(began)
	p := summarize(delays, elapsed)
	p.Cores = (busy() - busyBefore).Seconds() / elapsed.Seconds()
	return p, nil
}

const (
	// fluent is the 99th percentile of the delay below which a system carries its chats.
	fluent = 100 * time.Millisecond
	// chatsStep is the precision of mostChats.
	chatsStep = 50
)

// mostChats returns the highest multiple of chatsStep for which carries is true, or 0. It doubles the number until the
// system fails, and then halves the gap.
func mostChats(carries func(chats int) (bool, error)) (int, error) {
	good, bad := 0, 0 // in steps
	for next := 8; bad != good+1; {
		ok, err := carries(next * chatsStep)
		if err != nil {
			return 0, err
		}
		if ok {
			good = next
		} else {
			bad = next
		}
		if next = (good + bad) / 2; bad == 0 {
			next = 2 * good
		}
	}
	return good * chatsStep, nil
}
