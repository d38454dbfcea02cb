package container

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
)

// TestCompose: the file follows the Compose specification, and its nodes are the members of the cluster.
func TestCompose(t *testing.T) {
	options, err := cli.NewProjectOptions([]string{"compose.yaml"}, cli.WithWorkingDirectory("."))
	if err != nil {
		t.Fatal(err)
	}
	project, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	members := ""
	for i, name := range []string{"n1", "n2", "n3"} {
		members += fmt.Sprintf(",%s=%s:5437@%s:4437", name, name, name)
		s, err := project.GetService(name)
		if err != nil {
			t.Fatal(err)
		}
		if s.Command[1] != "--id="+name || s.Ports[0].Published != fmt.Sprint(4437+i) || s.Ports[0].HostIP != "127.0.0.1" || s.Volumes[0].Source != name {
			t.Errorf("%s: %v %v %v", name, s.Command, s.Ports, s.Volumes)
		}
	}
	builders := map[string]string{} // by image name
	for _, s := range project.Services {
		if s.Build != nil && s.Image != "" {
			if other, ok := builders[s.Image]; ok {
				t.Errorf("%s and %s both build the image %s", other, s.Name, s.Image)
			}
			builders[s.Image] = s.Name
		}
		if got := s.Environment["RUNLOG_BOOTSTRAP"]; got == nil || *got != members[1:] {
			t.Errorf("%s has other members than %s", s.Name, members[1:])
		}
	}
}

// TestBuildTags: the image has the same code as the binaries of a release.
func TestBuildTags(t *testing.T) {
	file, err := os.ReadFile("Containerfile")
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(?m)^RUN .*go build .*-tags=nomsgpack `).Match(file) {
		t.Error("the image is built with Gin's MessagePack code")
	}
}

// TestTemporaryFolder: the image has /tmp, and the deployments with a read-only root mount it.
func TestTemporaryFolder(t *testing.T) {
	for name, want := range map[string]string{
		"Containerfile": `-m 1777 /data/tmp\n`, "compose.yaml": `tmpfs: \["/tmp:`, "../kubernetes/runlog.yaml": `mountPath: /tmp}`,
	} {
		if file, err := os.ReadFile(name); !regexp.MustCompile(want).Match(file) {
			t.Errorf("%s has no temporary folder (%v)", name, err)
		}
	}
}
