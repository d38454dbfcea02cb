package container

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
)

// TestContextLacksSecrets: keys, backups and data stay out of the build's cache.
func TestContextLacksSecrets(t *testing.T) {
	isIgnored := readDockerignore(t)
	for _, path := range []string{
		"pki/operator.json", "backend.json", "archive.env", "runs.backup", "runlog-data/n1/LOCK", "any-name/key.pem",
		"packaging/kubernetes/pki/operator.json", "packaging/kubernetes/backend.json", "packaging/container/runs.backup",
		"examples/research/runlog-data/n1/LOCK", "examples/research/.env", "examples/use-chat/.env.local",
	} {
		if !isIgnored(path) {
			t.Errorf("the build takes %s", path)
		}
	}
}

// TestContextHasCommit: the binary in the image gets the version of an unchanged commit.
func TestContextHasCommit(t *testing.T) {
	isIgnored := readDockerignore(t)
	tracked, err := exec.Command("git", "-C", "../..", "ls-files", "-z").Output()
	if err != nil {
		t.Fatal(err)
	}
	for path := range strings.SplitSeq(string(tracked)+".git/refs/heads/pki", "\x00") {
		if isIgnored(path) {
			t.Errorf("the build lacks %s: add it to .dockerignore", path)
		}
	}
}

// readDockerignore uses the libraries with which Docker reads the file.
func readDockerignore(t *testing.T) (isIgnored func(path string) bool) {
	file, err := os.ReadFile("../../.dockerignore")
	if err != nil {
		t.Fatal(err)
	}
	patterns, err := ignorefile.ReadAll(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	matcher, err := patternmatcher.New(patterns)
	if err != nil {
		t.Fatal(err)
	}
	return func(path string) bool {
		matches, err := matcher.MatchesOrParentMatches(path)
		if err != nil {
			t.Fatal(err)
		}
		return matches
	}
}
