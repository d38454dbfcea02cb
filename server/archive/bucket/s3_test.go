package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// These tests cover servers and proxies that behave badly. test/archive tests a real server.

// setEnvironment replaces the AWS variables of this machine by static credentials.
func setEnvironment(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "from-env")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s3cr3t")
}

func serve(t *testing.T, h http.HandlerFunc) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

// storeAt returns a store whose server is h. source is the value of Config.Credentials.
func storeAt(t *testing.T, source string, h http.HandlerFunc) Store {
	t.Helper()
	s, err := Open(Config{URL: "s3://history/p", Endpoint: serve(t, h), Credentials: source})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func sendError(w http.ResponseWriter, status int, code, more string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message>%s</Error>", code, more)
}

func sendObject(w http.ResponseWriter, content string) {
	w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
	w.Header().Set("ETag", `"tag-`+content+`"`)
	fmt.Fprint(w, content)
}

func writeFile(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOpenNamesTheMistake(t *testing.T) {
	setEnvironment(t)
	dir := t.TempDir()
	for want, c := range map[string]Config{
		"needs s3://bucket/prefix or a directory": {},
		"cannot use gs://":                        {URL: "gs://history"},
		"two slashes":                             {URL: "s3:/history"},
		`"" is not a valid name`:                  {URL: "s3://"},
		`"localhost:9000" is not a valid name`:    {URL: "s3://localhost:9000/history"},
		"must be only s3://bucket/prefix":         {URL: "s3://id:s3cr3t/x@history/p"},
		`the prefix "a/../b"`:                     {URL: "s3://history/a/../b"},
		"without a bucket":                        {URL: "s3://history", Endpoint: "http://127.0.0.1:1/history"},
		"or credentials":                          {URL: "s3://history", Endpoint: "http://id:s3cr3t@127.0.0.1:1"},
		"is a directory":                          {URL: dir, Endpoint: "http://127.0.0.1:1"},
		"--archive-region and":                    {URL: "history/runlog", Region: "eu-north-1"},
		"--archive-credentials need":              {URL: "history/runlog", Credentials: "keys"},
		"replaces the ~":                          {URL: "~/archive"},
		"white space":                             {URL: dir + "\r"},
		"is a file":                               {URL: writeFile(t, filepath.Join(dir, "file"), ""), Create: true},
		"no such file":                            {URL: "s3://history", Credentials: filepath.Join(dir, "missing")},
		"needs a section [default]":               {URL: "s3://history", Credentials: writeFile(t, filepath.Join(dir, "bare"), "s3cr3t\n")},
		"with aws_access_key_id":                  {URL: "s3://history", Credentials: writeFile(t, filepath.Join(dir, "empty"), "[default]\n")},
	} {
		if _, err := Open(c); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%+v gives error %v, want one with %q and without the secret", c, err, want)
		}
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	if _, err := Open(Config{URL: "s3://history"}); err == nil || !strings.Contains(err.Error(), "set AWS_ACCESS_KEY_ID") {
		t.Errorf("without credentials, the error is %v", err)
	}
}

func TestCredentials(t *testing.T) {
	setEnvironment(t)
	var signature atomic.Value
	note := func(w http.ResponseWriter, r *http.Request) {
		signature.Store(r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusNoContent)
	}
	expect := func(s Store, want string) {
		t.Helper()
		if err := s.Delete(t.Context(), "x"); err != nil || !strings.Contains(signature.Load().(string), want) {
			t.Errorf("the signature is %q, error %v; want %q in it", signature.Load(), err, want)
		}
	}
	expect(storeAt(t, "env", note), "Credential=from-env/")
	expect(storeAt(t, "", note), "/us-east-1/")
	t.Setenv("AWS_REGION", "eu-north-1")
	expect(storeAt(t, "", note), "/eu-north-1/")

	file := filepath.Join(t.TempDir(), "credentials")
	s := storeAt(t, writeFile(t, file, "\ufeff[default]\r\naws_access_key_id = first\r\naws_secret_access_key = x\r\n"), note)
	expect(s, "Credential=first/")
	writeFile(t, file, "[default]\naws_access_key_id=second\naws_secret_access_key=x")
	expect(s, "Credential=second/")

	// With this variable, the library asks only this address for the credentials of the role.
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"AccessKeyId":"from-role","SecretAccessKey":"x","Token":"y","Expiration":"2999-01-01T00:00:00Z"}`)
	}))
	expect(storeAt(t, "role", note), "Credential=from-role/")
}

func TestPutIsOnePlainRequest(t *testing.T) {
	setEnvironment(t)
	requests := make(chan string, 10)
	s := storeAt(t, "", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- fmt.Sprint(r.Method, r.URL, r.TransferEncoding, r.Header["Content-Md5"], r.Header["X-Amz-Content-Sha256"], r.Header["X-Amz-Trailer"], string(body))
	})
	if err := s.Put(t.Context(), "packs/1", io.MultiReader(strings.NewReader("abc"))); err != nil {
		t.Fatal(err)
	}
	const want = "PUT/history/p/packs/1 [] [kAFQmDzST7DWlj99KOF/cg==] [UNSIGNED-PAYLOAD] []abc"
	if got := <-requests; got != want || len(requests) > 0 {
		t.Errorf("the request is %q, and %d more follow; want only %q", got, len(requests), want)
	}
}

// None of these responses may look like a damaged object, or like its content.
func TestResponsesThatAreNotTheObject(t *testing.T) {
	setEnvironment(t)
	for want, h := range map[string]http.HandlerFunc{
		"404 Not Found, without an S3 error": http.NotFound,
		"did not send the requested range":   func(w http.ResponseWriter, _ *http.Request) { sendObject(w, "0123456789") },
		"the bucket does not exist":          func(w http.ResponseWriter, _ *http.Request) { sendError(w, 404, "NoSuchBucket", "") },
		"the clocks":                         func(w http.ResponseWriter, _ *http.Request) { sendError(w, 403, "RequestTimeTooSkewed", "") },
		"storage class":                      func(w http.ResponseWriter, _ *http.Request) { sendError(w, 403, "InvalidObjectState", "") },
		"in the region eu-west-3": func(w http.ResponseWriter, _ *http.Request) {
			sendError(w, 400, "AuthorizationHeaderMalformed", "<Region>eu-west-3</Region>")
		},
		"unexpected EOF": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Range", "bytes 2-5/10")
			w.Header().Set("Content-Length", "4")
			sendObject(w, "23")
		},
	} {
		data, err := Read(t.Context(), storeAt(t, "", h), "x", 2, 4)
		if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, ErrNotFound) || errors.Is(err, ErrTooShort) {
			t.Errorf("got %q, error %v; want an error with %q", data, err, want)
		}
	}
}

func TestSwapAfterARejectedCondition(t *testing.T) {
	setEnvironment(t)
	for name, c := range map[string]struct {
		status          int
		meanwhile, want string // the content after the rejection, and at the end
		err             error
	}{
		"the server has no conditions":   {http.StatusNotImplemented, "old", "new", nil},
		"another writer was faster":      {http.StatusPreconditionFailed, "other", "other", ErrChanged},
		"an earlier attempt has written": {http.StatusPreconditionFailed, "new", "new", nil},
	} {
		var mu sync.Mutex
		content := "old"
		s := storeAt(t, "", func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			switch body, _ := io.ReadAll(r.Body); {
			case r.Method == http.MethodGet:
				sendObject(w, content)
			case r.Header.Get("If-Match") == `"tag-old"`:
				content = c.meanwhile
				sendError(w, c.status, "Rejected", "")
			default:
				content = string(body)
			}
		})
		err := s.Swap(t.Context(), "owner", []byte("old"), []byte("new"))
		if got, _ := Read(t.Context(), s, "owner", 0, ToEnd); !errors.Is(err, c.err) || string(got) != c.want {
			t.Errorf("%s: the content is %q, error %v; want %q, error %v", name, got, err, c.want, c.err)
		}
	}
}

func TestSilentServer(t *testing.T) {
	setEnvironment(t)
	silent := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := storeAt(t, "", silent).List(ctx, ""); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "did not respond in time") {
		t.Errorf("with a deadline, the error is %v", err)
	}

	transport, err := newWatchedTransport(false, 20*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	// On a busy machine, the time can be over before there is a connection. The dialer has the second error.
	_, err = (&http.Client{Transport: transport}).Get(serve(t, silent))
	if !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without a deadline, the error is %v", err)
	}
}

// Signing a URL sends no request.
func TestAmazonEndpointsAreUsedAsGiven(t *testing.T) {
	setEnvironment(t)
	for _, c := range []struct{ endpoint, region, bucket, want string }{
		{"", "eu-central-1", "b-1", "b-1.s3.dualstack.eu-central-1.amazonaws.com/"},
		{"s3.amazonaws.com", "eu-central-1", "b-1", "b-1.s3.eu-central-1.amazonaws.com/"},
		{"https://s3.eu-central-1.amazonaws.com", "", "b-1", "b-1.s3.eu-central-1.amazonaws.com/"},
		{"https://s3.eu-central-1.amazonaws.com:443/", "eu-central-1", "b-1", "b-1.s3.eu-central-1.amazonaws.com/"},
		{"https://s3.eu-central-1.amazonaws.com", "", "b.1x", "s3.eu-central-1.amazonaws.com/b.1x/"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "", "b-1", "b-1.s3.dualstack.eu-west-1.amazonaws.com/"},
		{"s3.xx-new-1.amazonaws.com", "", "b-1", "b-1.s3.xx-new-1.amazonaws.com/"},
		{"s3.cn-north-1.amazonaws.com.cn", "", "b-1", "b-1.s3.cn-north-1.amazonaws.com.cn/"},
		{"s3-fips.us-east-2.amazonaws.com", "", "b-1", "b-1.s3-fips.us-east-2.amazonaws.com/"},
		{"bucket.vpce-1a2b-3c.s3.us-east-1.vpce.amazonaws.com", "", "b-1", "b-1.bucket.vpce-1a2b-3c.s3.us-east-1.vpce.amazonaws.com/"},
	} {
		client, err := newClient(Config{Endpoint: c.endpoint, Region: c.region}, c.bucket)
		if err != nil {
			t.Fatal(err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel() // in case that the library wants to ask for the region
		if u, err := client.PresignedGetObject(ended, c.bucket, "x", time.Minute, nil); err != nil || u.Host+u.Path != c.want+"x" {
			t.Errorf("%+v: the URL is %v, error %v", c, u, err)
		}
	}
}

func TestLockedObject(t *testing.T) {
	setEnvironment(t)
	for code, status := range map[string]int{"RetentionPolicyNotMet": 403, "ObjectLockedByBucketPolicy": 409} {
		s := storeAt(t, "", func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				sendObject(w, "old")
			} else {
				sendError(w, status, code, "")
			}
		})
		ctx := t.Context()
		for i, err := range []error{s.Put(ctx, "x", strings.NewReader("new")), s.Swap(ctx, "x", []byte("old"), []byte("new")), s.Delete(ctx, "x")} {
			if !errors.Is(err, ErrLocked) || !Refused(err) {
				t.Errorf("%s: call %d returns %v", code, i, err)
			}
		}
		if err := s.Put(ctx, "x", strings.NewReader("old")); err != nil {
			t.Errorf("%s: the retry of a write that has arrived returns %v", code, err)
		}
	}
}
