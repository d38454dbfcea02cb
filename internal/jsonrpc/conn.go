package jsonrpc

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"

	"github.com/runlog/runlog/internal/rawjson"
)

// MaxMessageBytes is the longest line. A message can contain a file or a picture.
const MaxMessageBytes = 64 << 20

// ErrClosed is the error of a call if the other side has ended or ends before it responds.
var ErrClosed = errors.New("the other side ended the connection")

// Handler handles the messages of the other side. Both methods are called by the reading goroutine, one
// message after the other. If the handler is slow, the other side waits, and no messages collect in memory.
type Handler interface {
	// Notified handles a notification.
	Notified(method string, params json.RawMessage)
	// HandleRequest begins to handle a request. The returned function runs in its own goroutine and returns the
	// response. Its context ends when the other side ends or cancels the request.
	HandleRequest(method string, params json.RawMessage) func(ctx context.Context) (any, *Error)
}

// Conn is a JSON-RPC connection. Both sides can send requests. Its methods can be called from any goroutine.
type Conn struct {
	handler Handler
	out     io.Writer

	ctx    context.Context // the connection's own context: it ends when the other side ends
	cancel context.CancelCauseFunc

	writing sync.Mutex // held while a line is written

	mu      sync.Mutex
	lastID  int                           // the id of the last request
	pending map[string]func(Message)      // by id: gets the response to a request of this side
	serving map[string]context.CancelFunc // requests of the other side that have no response yet
}

// New reads messages from in until it ends, and writes to out. Text that is no message is copied to other: some
// agents also print text for people.
func New(h Handler, out io.Writer, in io.Reader, other io.Writer) *Conn {
	c := &Conn{handler: h, out: out, pending: map[string]func(Message){}, serving: map[string]context.CancelFunc{}}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	go func() { c.cancel(c.read(in, other)) }()
	return c
}

// Done is closed when the other side has ended.
func (c *Conn) Done() <-chan struct{} { return c.ctx.Done() }

// Err returns why the connection ended, or nil if it has not ended.
func (c *Conn) Err() error { return context.Cause(c.ctx) }

func (c *Conn) read(in io.Reader, other io.Writer) error {
	r := bufio.NewReaderSize(in, 64<<10)
	for {
		line, err := readLine(r)
		if err != nil {
			return err
		}
		// The agent's tools share its output, so other text can stand beside a message in one line. rest is that text.
		messages, rest, err := split(line)
		if len(bytes.TrimSpace(rest)) > 0 {
			_, _ = other.Write(rest) // a log that is lost must not end the connection
		}
		for _, m := range messages {
			c.dispatch(m)
		}
		if err != nil {
			return err
		}
	}
}

func (c *Conn) dispatch(m Message) {
	switch {
	case m.IsResponse():
		c.mu.Lock()
		deliver := c.pending[string(m.ID)]
		delete(c.pending, string(m.ID))
		c.mu.Unlock()
		if deliver != nil {
			deliver(m)
		}
	case m.IsRequest():
		c.serve(m)
	case m.Method == MethodCancel:
		c.mu.Lock()
		cancel := c.serving[string(CancelledID(m.Params))]
		c.mu.Unlock()
		if cancel != nil {
			cancel()
		}
	case m.Method != "":
		c.handler.Notified(m.Method, m.Params)
	}
}

// serve begins to handle a request.
func (c *Conn) serve(m Message) {
	ctx, cancel := context.WithCancel(c.ctx)
	c.mu.Lock()
	c.serving[string(m.ID)] = cancel
	c.mu.Unlock()
	respond := c.handler.HandleRequest(m.Method, m.Params)
	go func() {
		defer cancel()
		result, failed := respond(ctx)
		response := Message{ID: m.ID, Error: failed}
		if failed == nil {
			raw, err := rawjson.Marshal(result)
			if err != nil {
				response.Error = &Error{Code: CodeInternal, Message: err.Error()}
			}
			response.Result = raw
		}
		c.mu.Lock()
		delete(c.serving, string(m.ID))
		c.mu.Unlock()
		_ = c.write(response) // if this fails, the other side has ended
	}()
}

func (c *Conn) write(m Message) error {
	line, err := m.MarshalJSON()
	if err != nil {
		return err
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	_, err = c.out.Write(append(line, '\n'))
	return err
}

// Notify sends a notification.
func (c *Conn) Notify(method string, params any) error {
	raw, err := rawjson.Marshal(params)
	if err != nil {
		return err
	}
	return c.write(Message{Method: method, Params: raw})
}

// Call sends a request and waits for its response. An error from the other side is an *[Error]. If received is
// not nil, it is called with the result before any later message is handled. If the response is an error, it gets nil.
func (c *Conn) Call(ctx context.Context, method string, params any, received func(json.RawMessage)) (json.RawMessage, error) {
	raw, err := rawjson.Marshal(params)
	if err != nil {
		return nil, err
	}
	responses := make(chan Message, 1)
	c.mu.Lock()
	c.lastID++
	id := strconv.Itoa(c.lastID)
	c.pending[id] = func(m Message) {
		if received != nil {
			received(m.Result)
		}
		responses <- m
	}
	c.mu.Unlock()
	if err := c.write(Message{ID: json.RawMessage(id), Method: method, Params: raw}); err != nil {
		c.forget(id)
		return nil, fmt.Errorf("%w: %w", ErrClosed, err)
	}
	select {
	case m := <-responses:
		return result(m)
	case <-c.ctx.Done():
		select {
		case m := <-responses: // the response can be the last message before the end
			return result(m)
		default:
			return nil, c.Err()
		}
	case <-ctx.Done():
		c.forget(id)
		return nil, context.Cause(ctx)
	}
}

func result(m Message) (json.RawMessage, error) {
	if m.Error != nil {
		return nil, m.Error
	}
	return m.Result, nil
}

func (c *Conn) forget(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pending, id)
}
