//go:build e2e

package crash

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/localnode"
)

// TestGuidesInOneShell follows cluster.md and then secure.md, with the commands of these pages. Each machine is a folder and two
// ports. The script gets the code blocks as files, such as n2/cluster.3.
func TestGuidesInOneShell(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	port, err := freeport.Take(6)
	must(err)
	var local []string
	for i := range 3 {
		machine, http := fmt.Sprintf("10.0.0.%d", i+1), fmt.Sprintf("127.0.0.1:%d", port+i)
		local = append(local, machine+":5437", fmt.Sprintf("127.0.0.1:%d", port+3+i), machine+":4437", http, machine, http)
	}
	for _, n := range []string{"1", "2", "3"} {
		must(os.Mkdir(filepath.Join(dir, "n"+n), 0o700))
		own := strings.NewReplacer(`"n1"`, `"n`+n+`"`, `"10.0.0.1`, `"10.0.0.`+n, "https://10.0.0.1", "https://10.0.0."+n,
			"/etc/runlog", "n"+n, "/var/lib/runlog", "n"+n+"/data")
		for _, guide := range []string{"cluster", "secure"} {
			page, err := os.ReadFile("../../docs/howto/" + guide + ".md")
			must(err)
			for i, block := range regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
				code := strings.NewReplacer(local...).Replace(own.Replace(block[1]))
				must(os.WriteFile(fmt.Sprintf("%s/n%s/%s.%d", dir, n, guide, i+1), []byte(code), 0o600))
			}
		}
	}
	must(os.Symlink(localnode.Binary(t), filepath.Join(dir, "runlog")))
	script, err := filepath.Abs("testdata/guides.sh")
	must(err)
	shell := exec.Command("bash", "-x", script)
	shell.Dir, shell.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
