package request

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/internal/remotewait"
)

func TestLimitDetours(t *testing.T) {
	t.Parallel()
	const ignored = 0
	for header, want := range map[string]time.Duration{
		"wait=2":                          1750 * time.Millisecond,
		`respond-async, Wait = "10"; x=y`: 9750 * time.Millisecond,
		"wait=1, wait=5":                  750 * time.Millisecond,
		"wait=0":                          ignored,
		"wait=-1":                         ignored,
		"wait=1.5":                        ignored,
		"wait=99999999999999999999":       ignored,
		"other=2":                         ignored,
	} {
		c := &gin.Context{Request: httptest.NewRequest(http.MethodGet, "/", nil)}
		c.Request.Header.Set("Prefer", header)
		LimitDetours(c)
		if got, ok := remotewait.Patience(c.Request.Context()); got != want || ok != (want != ignored) {
			t.Errorf("%s: %v, %v", header, got, ok)
		}
	}
}
