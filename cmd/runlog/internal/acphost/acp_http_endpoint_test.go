package acphost

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/client"
)

func TestAProxyResponseMeansUnavailable(t *testing.T) {
	t.Parallel()
	page := &client.Problem{Status: 404}
	for _, err := range []error{page, fmt.Errorf("%w: %w", client.ErrUnavailable, page)} {
		if got := string(rpcErrorOf(err).Data); got != `{"code":"unavailable"}` {
			t.Errorf("%v has the data %s", err, got)
		}
	}
}
