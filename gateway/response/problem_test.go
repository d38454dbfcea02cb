package response

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog"
)

// Every refusal is in the table, and the client can turn its problem back into the same value.
func TestEveryRefusalHasAProblem(t *testing.T) {
	t.Parallel()
	for _, code := range event.RefusalCodes() {
		// The data must differ from the zero value in every kind of refusal.
		want, err := event.DecodeRefusal(code, []byte(`{"epoch":3,"currentEpoch":4,"terminalOffset":5,"expected":6,"tail":7,
			"expectedSeq":8,"receivedSeq":9,"producerEpoch":10,"currentProducerEpoch":11,"seq":12,"limit":13,"index":14,"reason":"r \"q\"",
			"run":{"runId":"r"},"activeRunId":"a","holder":"h","expiresInMs":15,"what":"w","offset":16,
			"interruptId":"i","interruptStatus":"resolved","byRunId":"b","stored":{"a":1},"replayed":{"a":2},"field":"a","hint":"h"}`))
		if err != nil {
			t.Fatal(err)
		}
		p := ProblemOf(fmt.Errorf("append run r: %w", want))
		if code == event.CodeStaleReview && p.Code == CodeUnavailable { // it stays between the nodes
			continue
		}
		kind, known := problems[code]
		if p.Code != code || !known {
			t.Errorf("%s: problem %+v, in the table: %v", code, p, known)
			continue
		}
		raw := p.AppendJSON(nil)
		var base struct {
			Type, Title, Detail, Code string
			Status                    int
		}
		if err := json.Unmarshal(raw, &base); err != nil {
			t.Fatalf("%s: %v in %s", code, err, raw)
		}
		if base.Type != "urn:runlog:problem:"+code || base.Code != code || base.Title == "" || base.Detail != want.Error() || base.Status != kind.status {
			t.Errorf("%s: %s", code, raw)
		}
		got, err := event.DecodeRefusal(base.Code, raw)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: came back as %#v (%v), was %#v", code, got, err, want)
		}
	}
}

// coding is an error with its own problem code.
type coding string

func (coding) Error() string { return "what was asked for cannot be" }

func (c coding) Problem() (code string, fields any) { return string(c), nil }

// The other codes. Each is reached by an error, except the code for unknown errors.
func TestOtherProblems(t *testing.T) {
	t.Parallel()
	errs := map[string]error{
		CodeBadRequest:      Invalid("query", "from", "is odd"),
		CodeInternal:        errors.New("anything"),
		CodeChangesGone:     coding(CodeChangesGone),
		CodeHasChildren:     coding(CodeHasChildren),
		CodeOriginRefused:   coding(CodeOriginRefused),
		CodePackageOutdated: coding(CodePackageOutdated),
		CodeUnauthenticated: coding(CodeUnauthenticated), CodeForbidden: coding(CodeForbidden),
	}
	for _, code := range []string{raftlog.MemberNotFound, raftlog.MemberRefused, raftlog.MemberAtRisk} {
		errs[code] = fmt.Errorf("wrapped: %w", &raftlog.MembershipError{Code: code, Reason: "why"})
	}
	for _, c := range conditions {
		errs[c.code] = fmt.Errorf("wrapped: %w", c.err)
	}
	refusals := map[string]bool{}
	for _, code := range event.RefusalCodes() {
		refusals[code] = true
	}
	for code, kind := range problems {
		if kind.title == "" || kind.status < 400 || kind.status > 599 {
			t.Errorf("%s: %+v", code, kind)
		}
		if refusals[code] {
			continue
		}
		err, ok := errs[code]
		if !ok {
			t.Errorf("%s: no error leads to it", code)
			continue
		}
		p := ProblemOf(err)
		if p.Code != code || p.detail == "" && kind.detail == "" {
			t.Errorf("%v: %+v", err, p)
		}
	}
	if p := ProblemOf(&http.MaxBytesError{Limit: 5}); p.Code != event.CodeTooLarge {
		t.Errorf("too many bytes: %+v", p)
	}
	// The client may repeat a request that ended with 401, so nothing may have been written.
	if p := ProblemOf(fmt.Errorf("%w: %w", raftlog.ErrOutcomeUnknown, coding(CodeUnauthenticated))); p.Code != codeOutcomeUnknown {
		t.Errorf("a credential that ended during a write: %+v", p)
	}
	if p := ProblemOf(context.DeadlineExceeded); p.Code != CodeUnavailable {
		t.Errorf("deadline: %+v", p)
	}
}

func TestAppendStringIsJSON(t *testing.T) {
	t.Parallel()
	for _, s := range []string{"", "plain", `q"b\s`, "a/b", "é😀", "\u2028", "tab\t", "<&>", strconv.Itoa(1 << 40)} {
		var back string
		if err := json.Unmarshal(AppendString(nil, s), &back); err != nil || back != s {
			t.Errorf("%q came back as %q (%v)", s, back, err)
		}
	}
}
