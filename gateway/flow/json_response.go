package flow

import (
	"context"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/internal/rawjson"
)

// smallValueBytes is the size of a response of [Folds.Value] that needs no share of the budget.
const smallValueBytes = 128 << 10

// Value responds with the JSON of a value that is usually small, but can be large, such as a run with its result. read must use the
// context that it gets. Value takes no slot, so a small response never waits for folds.
func (f *Folds) Value(c *gin.Context, status int, read func(context.Context) (any, error)) error {
	ctx, a := c.Request.Context(), &reservation{folds: f, deadline: time.Now().Add(f.wait)}
	defer a.free()
	defer a.end()
	b, err := marshal(read(memory.WithBudget(ctx, a.reserve)))
	// Only reads can fail for lack of memory. After a write, an error would wrongly say that nothing was written.
	if err == nil && len(b) > smallValueBytes && a.reserved == 0 && c.Request.Method == http.MethodGet {
		err = a.reserve(ctx, memory.Need{Bytes: int64(len(b))})
	}
	if err != nil {
		return err
	}
	if a.reserved > 0 {
		f.Answers.try(&a.share, share{bytes: int64(cap(b))})
	}
	return response.JSON(c, status, b)
}

// FoldedValue is [Folds.Value] for a value that needs folds, and thus a slot.
func (f *Folds) FoldedValue(c *gin.Context, status int, read func(context.Context) (any, error)) error {
	var b []byte
	free, err := f.Answer(c.Request.Context(), func(ctx context.Context) (_ []byte, err error) {
		b, err = marshal(read(ctx))
		return b, err
	})
	if err != nil {
		return err
	}
	defer free()
	return response.JSON(c, status, b)
}

func marshal(v any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return rawjson.Marshal(v)
}
