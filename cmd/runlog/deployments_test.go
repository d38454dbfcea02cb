package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// matches returns the first group of each match in a file of the repository. There must be one.
func matches(t *testing.T, file, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", file))
	for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		found = append(found, string(m[1]))
	}
	if len(found) == 0 {
		t.Fatalf("%s lacks %s (%v)", file, pattern, err)
	}
	return found
}

const kubernetesManifests = "packaging/kubernetes/runlog.yaml"

// A browser reaches the nodes of both deployments through a port of its machine.
func TestDeploymentsCheckOrigins(t *testing.T) {
	t.Parallel()
	commands := matches(t, "packaging/container/compose.yaml", `command: \[(.*)\]`)
	commands = append(commands, "serve "+strings.Join(matches(t, kubernetesManifests, `- (--\S+)`), " "))
	for _, command := range commands {
		args := strings.Fields(strings.NewReplacer(`"`, "", ",", "", "$(POD_NAME)", "n1").Replace(command))
		args = slices.DeleteFunc(args, func(a string) bool { return strings.HasPrefix(a, "--config=") || strings.HasPrefix(a, "--advertise-") })
		var cl commandLine
		if _, err := newParser(&cl).Parse(append(args, "--bootstrap=n1=127.0.0.1:1@127.0.0.1:2,n2=127.0.0.1:3@127.0.0.1:4,n3=127.0.0.1:5@127.0.0.1:6")); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		cl.Serve.Data = t.TempDir()
		if cfg, err := cl.Serve.config(t.Context()); err != nil || !cfg.CheckOrigins {
			t.Errorf("%s does not check origins (%v)", command, err)
		}
	}
}

// The guide's folders exist, and the secure variant fits its base. The tests in packaging build the variants with kubectl.
func TestKubernetesGuide(t *testing.T) {
	t.Parallel()
	for _, folder := range matches(t, "docs/howto/kubernetes.md", ` -k (\S+)`) {
		matches(t, folder+"/kustomization.yaml", `kind: (Kustomization)`)
	}
	for _, port := range matches(t, kubernetesManifests, `httpGet: .*port: (\w+)`) {
		if port != "metrics" {
			t.Errorf("a probe uses the port %s, which can have TLS", port)
		}
	}
	var args []string
	for i, flag := range matches(t, kubernetesManifests, `- (--\S+)`) {
		args = append(args, fmt.Sprintf("%d, value: %s", i+1, flag))
	}
	for _, want := range matches(t, "packaging/kubernetes-secure/kustomization.yaml", `op: test, .*/args/(.*)}`) {
		if !slices.Contains(args, want) {
			t.Errorf("the secure variant expects the argument %s", want)
		}
	}
}
