package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/runlog/runlog/event"
)

// This file has the errors of the client, and decodes error responses. Such a response becomes a refusal (an error that
// the cluster has decided, as a value of package event) or else a [Problem].

// Errors that are not refusals. Match them with errors.Is. The returned error also wraps the error of one attempt.
// It prefers the response of a node to a failed connection.
var (
	// ErrUnavailable means that no server accepted the request in time. Nothing was written.
	ErrUnavailable = errors.New("no server accepted the request")
	// ErrOutcomeUnknown means that the request may have been carried out, or may still be. A plain retry could
	// carry it out twice. Read the run to find out, or retry with producer headers, an expected offset or an
	// Idempotency-Key.
	ErrOutcomeUnknown = errors.New("the request may or may not have been carried out")
)

// Problem is an error response that is not a refusal of package event. Its form is application/problem+json (RFC
// 9457).
//
// A Problem without a Code is a response that is not from runlog, usually from a proxy. The client treats it as no
// response, so the error also matches [ErrUnavailable] or [ErrOutcomeUnknown]. There are two exceptions, in which the client
// gives up early: the address seems wrong, or the request is too large for the proxy.
type Problem struct {
	Status int    `json:"status"`
	Code   string `json:"code"`
	Title  string `json:"title"`
	Detail string `json:"detail"`
	// Raw is the whole response, including the fields that belong to the code.
	Raw json.RawMessage `json:"-"`
}

// Error returns the code and the detail, or the title or status if there is no detail.
func (p *Problem) Error() string {
	switch {
	case p.Detail != "" && p.Code != "":
		return p.Code + ": " + p.Detail
	case p.Detail != "":
		return p.Detail
	case p.Title != "":
		return p.Title
	}
	return fmt.Sprintf("the server responded with %d %s", p.Status, http.StatusText(p.Status))
}

// Is makes the problems of the archive match [event.ErrArchiveUnavailable], [event.ErrArchiveDamaged] and
// [event.ErrArchiveMismatch].
func (p *Problem) Is(target error) bool {
	switch p.Code {
	case event.CodeArchiveUnavailable:
		return target == event.ErrArchiveUnavailable
	case event.CodeArchiveDamaged:
		return target == event.ErrArchiveDamaged
	case event.CodeArchiveMismatch:
		return target == event.ErrArchiveMismatch
	}
	return false
}

// maxProblemBytes limits how much of an error response is read. The response may quote two events.
const maxProblemBytes = 2*event.MaxEventBytes + 1<<20

// readProblem turns a response that is not the expected one into a refusal or a *Problem.
func readProblem(resp *http.Response) error {
	if resp.StatusCode < http.StatusMultipleChoices {
		// A success that the caller did not expect, such as a login form, is not from runlog.
		return readProxyResponse(resp)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxProblemBytes))
	if err != nil {
		return fmt.Errorf("the response with status %d is incomplete: %w", resp.StatusCode, err)
	}
	return decodeProblem(resp.StatusCode, resp.Header, body)
}

// decodeProblem converts the body of an error response to a refusal or a *Problem. A body that is no problem of runlog
// gives a Problem without a code.
func decodeProblem(status int, h http.Header, body []byte) error {
	var got struct {
		Problem
		Type string `json:"type"`
	}
	if json.Unmarshal(body, &got) != nil || !strings.HasPrefix(got.Type, "urn:runlog:problem:") || got.Code == "" {
		return proxyProblem(status, h, body)
	}
	p := &got.Problem
	p.Status, p.Raw = status, body
	// Every missing permission has the code "forbidden". DecodeRefusal would take each for [event.DecisionForbidden], which is only
	// about decisions on interrupts.
	if p.Code == event.CodeForbidden {
		return p
	}
	if refusal, err := event.DecodeRefusal(p.Code, body); err == nil {
		return refusal
	}
	return p
}
