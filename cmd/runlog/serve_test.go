package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

// TestNeverOpenByMistake: a missing or invalid folder ends the node with exit code 1. Another node's folder, and
// --insecure beside --secure, end it with 2. Nothing is written.
func TestNeverOpenByMistake(t *testing.T) {
	dir := t.TempDir()
	pki := filepath.Join(dir, "pki")
	if code, _, err := runlog("secure", "pki", "--out", pki, "--node", "n1=127.0.0.1:1,n2=127.0.0.1:2"); code != 0 {
		t.Fatal(err)
	}
	serve := []string{"serve", "--id", "n1", "--data", filepath.Join(dir, "data"), "--http", "127.0.0.1:0", "--raft", "127.0.0.1:0"}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--secure", ""}, 1, "is empty"},
		{[]string{"--secure="}, 1, "is empty"},
		{[]string{"--secure", filepath.Join(pki, "n3")}, 1, "no such file"},
		{[]string{"--secure", filepath.Join(pki, "n2")}, 2, "folder of node n2"},
		{[]string{"--secure", pki}, 1, "is this the folder of one node"},
		{[]string{"--secure", filepath.Join(pki, "n1"), "--insecure"}, 2, "cannot be used together"},
	} {
		if code, _, err := runlog(append(serve, c.args...)...); code != c.code || !strings.Contains(err, c.want) {
			t.Errorf("%q: exit code %d, %s", c.args, code, err)
		}
	}
	t.Setenv("RUNLOG_SECURE", "") // a variable that somebody forgot to set
	if code, _, err := runlog(serve...); code != 1 || !strings.Contains(err, "is empty") {
		t.Errorf("an empty variable: exit code %d, %s", code, err)
	}
	if _, err := parseServe(t, `{"id":"n1","data":"/d","secure":null}`); !strings.Contains(err, `"secure" is null`) {
		t.Errorf("null in the configuration: %q", err)
	}
	if files, _ := filepath.Glob(filepath.Join(dir, "data", "*")); len(files) > 0 {
		t.Errorf("a node that did not start has written %v", files)
	}
}

// A file with only a key names no cluster. The key must not go to whoever listens at the addresses of runlog dev.
func TestKeyWithoutServers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(accesskey.New().Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"runs", "doctor"} {
		if code, _, err := runlog(command, "--access", file); code != 2 || !strings.Contains(err, "add --server") {
			t.Errorf("%s: exit code %d, %s", command, code, err)
		}
	}
}

// TestWrongArchive: a value of --archive with which no node can work ends it with exit code 2.
func TestWrongArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	serve := []string{"serve", "--id", "n1", "--data", filepath.Join(dir, "data"), "--http", "127.0.0.1:0", "--raft", "127.0.0.1:0"}
	for want, args := range map[string][]string{
		"gs://":              {"--archive", "gs://bucket"},
		"--archive-endpoint": {"--archive", filepath.Join(dir, "archive"), "--archive-endpoint", "http://127.0.0.1:1"},
		"at least 0s":        {"--archive-round-every=-1s"},
	} {
		if code, _, err := runlog(append(serve, args...)...); code != 2 || !strings.Contains(err, want) {
			t.Errorf("%q: exit code %d, %s", args, code, err)
		}
	}
}
