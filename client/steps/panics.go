package steps

import (
	"fmt"
	"io"
	"runtime/debug"
)

// panicked is the error of user code that has panicked, or has called runtime.Goexit.
type panicked struct {
	text  string
	stack []byte
	err   error // the value of the panic, if that is an error
}

func (p *panicked) Error() string { return p.text }
func (p *panicked) Unwrap() error { return p.err }

// Format adds the stack for %+v.
func (p *panicked) Format(to fmt.State, verb rune) {
	_, _ = io.WriteString(to, p.text)
	if verb == 'v' && to.Flag('+') {
		fmt.Fprintf(to, "\n\n%s", p.stack)
	}
}

// isolate calls user code in a goroutine of its own, so that it cannot end or block the goroutine of the caller. The channel
// gets its error, which is a *panicked after a panic or a runtime.Goexit. The goroutine has started when isolate returns.
func isolate(fn func() error) <-chan error {
	result, running := make(chan error, 1), make(chan struct{})
	go func() {
		returned := false
		defer func() {
			if returned {
				return
			}
			p := &panicked{text: "runtime.Goexit was called", stack: debug.Stack()}
			if value := recover(); value != nil {
				p.text = fmt.Sprint("panic: ", value)
				p.err, _ = value.(error)
			}
			result <- p
		}()
		close(running)
		result <- fn()
		returned = true
	}()
	<-running
	return result
}

// isolated is like isolate, and waits for the error.
func isolated(fn func() error) error { return <-isolate(fn) }
