package memory

import (
	"context"
	"sync/atomic"
)

// A request that reads much data first reserves memory for it, so that many such requests cannot exhaust the node. The budget
// travels in the request's context.

// Need describes the data from which a request is about to compute its response.
type Need struct {
	// Bytes is the size of the data. The owner of the budget adds the copies that a response needs.
	Bytes int64
	// Remote says that the request can wait for another server, such as the archive, and so can hold the memory for long.
	Remote bool
}

// SmallBytes is how much data a request can use without [Reserve].
const SmallBytes = 1 << 20

type budgetKey struct{}

// budget belongs to one request.
type budget struct {
	reserve   func(context.Context, Need) error
	keptBytes atomic.Int64
}

// WithBudget returns a context in which [Reserve] calls reserve.
func WithBudget(ctx context.Context, reserve func(context.Context, Need) error) context.Context {
	return context.WithValue(ctx, budgetKey{}, &budget{reserve: reserve})
}

// WithoutBudget returns a context in which [Reserve] and [Keep] do nothing. It is for reads whose memory has another limit.
func WithoutBudget(ctx context.Context) context.Context {
	return context.WithValue(ctx, budgetKey{}, nil)
}

// Reserve waits until the request of ctx has memory for the data. After an error, the caller must not read them. The needs of one
// request do not add up: the largest one counts. Without a budget, Reserve does nothing.
func Reserve(ctx context.Context, need Need) error {
	if need.Bytes <= SmallBytes {
		return nil
	}
	if b, ok := ctx.Value(budgetKey{}).(*budget); ok {
		return b.reserve(ctx, need)
	}
	return nil
}

// Keep is [Reserve] for one of many values in a response. Their sizes add up.
func Keep(ctx context.Context, bytes int) error {
	if b, ok := ctx.Value(budgetKey{}).(*budget); ok {
		return Reserve(ctx, Need{Bytes: b.keptBytes.Add(int64(bytes))})
	}
	return nil
}

type waitKey struct{}

// OnWait returns a context in which f is called before [Reserve] has to wait.
func OnWait(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, waitKey{}, f)
}

// NoteWait calls the function of [OnWait], if ctx has one. A budget must call it before it waits.
func NoteWait(ctx context.Context) {
	if f, ok := ctx.Value(waitKey{}).(func()); ok {
		f()
	}
}
