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

// Value responds with the JSON of a value that is usually small, but can be large, such as a run with its result. A large
// value counts against the memory budget of responses. read must use the context that it gets, through which it can
// reserve memory. Unlike [Folds.BuildResponse], Value does not first wait for one of the slots that limit concurrent folds. So a
// small response never waits behind the computation of transcripts.
func (f *Folds) Value(c *gin.Context, status int, read func(context.Context) (any, error)) error {
	ctx, held := c.Request.Context(), &reservation{folds: f, deadline: time.Now().Add(f.wait)}
	defer held.freeBytes() // gives the memory back
	defer held.endBuild()  // runs first, so that a read that is still running reserves no more
	b, err := marshal(read(memory.WithBudget(ctx, held.reserve)))
	// The value is large, but read has reserved nothing, so reserve its size now. That can fail, so it is done only for a
	// GET. After a write, an error would wrongly say that nothing was written.
	if err == nil && len(b) > smallValueBytes && held.reserved == 0 && c.Request.Method == http.MethodGet {
		err = held.reserve(ctx, memory.Need{Bytes: int64(len(b))})
	}
	if err != nil {
		return err
	}
	// The reservation had room for several copies of the data. From here on, only the encoded bytes are in memory. So shrink its
	// share of the budget (Responses) to them.
	if held.reserved > 0 {
		f.Responses.try(&held.share, share{bytes: int64(cap(b))})
	}
	return response.JSON(c, status, b)
}

// FoldedValue is [Folds.Value] for a value that needs folds, and thus a slot.
func (f *Folds) FoldedValue(c *gin.Context, status int, read func(context.Context) (any, error)) error {
	var b []byte
	free, err := f.BuildResponse(c.Request.Context(), func(ctx context.Context) (_ []byte, err error) {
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
