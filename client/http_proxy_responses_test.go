package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/mocknode"
	"github.com/runlog/runlog/internal/test/tier"
)

// proxyResponse is a response of a proxy.
func proxyResponse(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		if len(header) > 0 {
			w.Header().Set(header[0], header[1])
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

var proxyResponses = map[string]http.HandlerFunc{
	"a login page":      proxyResponse(200, "<html>Sign in</html>"),
	"an empty success":  proxyResponse(200, ""),
	"other JSON":        proxyResponse(200, `{"status":"ok"}`, "Content-Type", "application/json"),
	"a redirect":        proxyResponse(302, "", "Location", "/login"),
	"401":               proxyResponse(401, "Unauthorized"),
	"JSON with a code":  proxyResponse(403, `{"code":"fenced","message":"no"}`, "Content-Type", "application/json"),
	"another's problem": proxyResponse(404, `{"type":"about:blank","code":"run_not_found"}`, "Content-Type", "application/problem+json"),
	"413 for all":       proxyResponse(413, ""),
	"521":               proxyResponse(521, "<html>Web server is down</html>"),
}

// node serves each request of these tests. Its stream has one event.
func node(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Accept") == "text/event-stream" {
		(&stream{n: 1, cut: 1}).ServeHTTP(w, r)
		return
	}
	io.WriteString(w, `{"runId":"r","firstOffset":4,"tail":5,"runs":[{"runId":"r"}]}`)
}

// uses are the ways in which a client uses a node. Each fails unless it has got the node's response.
var uses = map[string]func(*testing.T, *client.Client) error{
	"an append": func(t *testing.T, c *client.Client) error {
		got, err := c.Append(t.Context(), withProducer(batch(1)))
		return unless(got.Tail == 5, err)
	},
	"a claim": func(t *testing.T, c *client.Client) error {
		got, err := c.Claim(t.Context(), client.Claim{Holder: "h", Max: 1, Wait: 5 * time.Second})
		return unless(len(got) == 1, err)
	},
	"a tail": func(t *testing.T, c *client.Client) error {
		got, err := offsets(t, c, 0)
		return unless(len(got) == 1, err)
	},
}

func unless(right bool, err error) error {
	if err == nil && !right {
		return errors.New("a page counts as a success")
	}
	return err
}

func TestResponsesOfAProxy(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		for kind, response := range proxyResponses {
			for name, use := range uses {
				var until atomic.Int64
				c := b.client(b.serveAll(func(w http.ResponseWriter, r *http.Request) {
					if time.Now().UnixNano() < until.Load() {
						response(w, r)
					} else {
						mocknode.WithLevel(node)(w, r)
					}
				}))
				outage := func(d time.Duration) (time.Duration, error) {
					began := time.Now()
					until.Store(began.Add(d).UnixNano())
					err := use(t, c)
					return time.Since(began), err
				}
				took, err := outage(time.Hour)
				if err == nil || !strings.Contains(err.Error(), "not from a runlog node") || errors.As(err, new(event.Refusal)) ||
					kind != "521" && (took > 5*time.Second || mayPass(err)) {
					t.Errorf("%s, %s, at a wrong address, after %v: %v", kind, name, took, err)
				}
				if _, err := outage(2 * time.Second); err != nil {
					t.Errorf("%s, %s, for a moment: %v", kind, name, err)
				}
				if _, err := outage(time.Hour); !mayPass(err) {
					t.Errorf("%s, %s, for long: %v", kind, name, err)
				}
			}
		}
	})
}

func mayPass(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
}

// A proxy can respond with any of these after it has passed the request on.
func TestAProxyResponseDoesNotRepeatAPlainAppend(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		for _, status := range []int{200, 204, 302, 503, 524} {
			var requests atomic.Int64
			_, err := b.client(b.serve(counted(&requests, proxyResponse(status, "")))).Append(t.Context(), batch(1))
			if !errors.Is(err, client.ErrOutcomeUnknown) || requests.Load() != 1 {
				t.Errorf("%d: %d requests, %v", status, requests.Load(), err)
			}
		}
	})
}

func TestTheLimitOfAProxy(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		var requests atomic.Int64
		limited := b.serve(counted(&requests, proxyResponse(413, "")))
		_, err := b.client(limited).Append(t.Context(), batch(500))
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != 413 || mayPass(err) || requests.Load() != 1 {
			t.Errorf("%d requests, %v", requests.Load(), err)
		}
		if _, err := b.client(limited, b.serve(node)).Append(t.Context(), batch(500)); err != nil {
			t.Errorf("another address has no limit: %v", err)
		}
	})
}

func TestAFirewallBlocksAWrite(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, b *bubble) {
		const outage = 90 * time.Second
		began := time.Now()
		c := b.client(b.serve(func(w http.ResponseWriter, r *http.Request) {
			if since := time.Since(began); strings.HasSuffix(r.URL.Path, "/events") || since > 0 && since < outage {
				proxyResponse(406, "Blocked")(w, r)
				return
			}
			io.WriteString(w, `{"runId":"r","epoch":1,"lease":{"holder":"h","leaseMs":3600000},"runs":[]}`)
		}))
		h, err := c.Start(t.Context(), client.NewRun{Holder: "h"})
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		for err = client.ErrUnavailable; mayPass(err) && time.Since(began) < time.Hour; {
			c.Run(t.Context(), "r", client.View{}) // another request
			_, err = h.Append(t.Context(), batch(1).Events...)
		}
		if took := time.Since(began); !errors.Is(err, event.ErrTooLarge) || !strings.Contains(err.Error(), "406") || took < outage+time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestRedirectsKeepTheRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		to := b.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPost || r.Header.Get("Runlog-Path") != "/v1/runs/a%2Fb/events" {
				t.Errorf("the node got %s %v", r.Method, r.Header)
			}
			node(w, r)
		})
		child := withProducer(batch(1))
		child.Run = "a/b"
		for _, status := range []int{301, 302, 303, 307, 308} {
			_, err := b.client(b.serve(proxyResponse(status, "", "Location", to))).Append(t.Context(), child)
			if (err == nil) != (status >= 307) || err != nil && !strings.Contains(err.Error(), fmt.Sprint(status, " redirect to ", to)) {
				t.Errorf("%d: %v", status, err)
			}
		}
	})
}

// net/http removes the credential if a redirect leads to another host. A program can add it again.
func TestRedirectWithTheProgramsCredential(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		from := b.serve(proxyResponse(http.StatusTemporaryRedirect, "", "Location", b.serve(node)))
		own := &http.Client{Transport: &http.Transport{DialContext: b.dial}, CheckRedirect: func(r *http.Request, via []*http.Request) error {
			r.Header.Set("Authorization", via[0].Header.Get("Authorization"))
			return nil
		}}
		t.Cleanup(own.CloseIdleConnections)
		c := connect(t, client.Config{Servers: []string{from}, Access: &client.Access{Key: "secret"}, HTTPClient: own})
		if _, err := c.Append(t.Context(), withProducer(batch(1))); err != nil {
			t.Error(err)
		}
	})
}

// corked is a proxy that holds each piece of a response back.
type corked struct{ http.ResponseWriter }

func (c corked) Write(b []byte) (int, error) {
	time.Sleep(200 * time.Millisecond)
	return c.ResponseWriter.Write(b)
}

func (c corked) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func TestAppendsAvoidASlowStream(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		l, tried, began := &numberedLog{}, atomic.Int64{}, time.Now()
		stream := streamServer(func(json.Number, string, int) string {
			t.Error("the stream has got an append")
			return ""
		})
		server := l.server(counted(&tried, func(w http.ResponseWriter, r *http.Request) { stream(corked{w}, r) }))
		url := b.serve(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(50 * time.Millisecond)
			server(w, r)
		})
		writeAll(t, l, func() bool { return time.Since(began) > 4*time.Second }, b.client(url))
		if tried.Load() != 1 {
			t.Errorf("%d attempts to open a stream", tried.Load())
		}
	})
}

func TestAProbeFindsASilentNodeBehindOneAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		var requests atomic.Int64
		c := b.client(b.serveAll(func(w http.ResponseWriter, r *http.Request) {
			if io.Copy(io.Discard, r.Body); requests.Add(1)%3 == 1 {
				<-r.Context().Done()
			}
			mocknode.WithLevel(node)(w, r)
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go c.AvoidSilentNodes(ctx)
		if _, err := c.Append(ctx, withProducer(batch(1))); err != nil {
			t.Error(err)
		}
	})
}

func TestRequestsHaveTheLevel(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		c := b.client(b.serve(func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Runlog-Client-Level"); got != fmt.Sprint(event.LevelCurrent) {
				t.Errorf("the level is %q", got)
			}
			node(w, r)
		}))
		if _, err := c.Append(t.Context(), batch(1)); err != nil {
			t.Fatal(err)
		}
	})
}
