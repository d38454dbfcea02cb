//go:build e2e

package stepstest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

// installScript commits the source as it is now to a repository, and lets a new module get it with the commands of
// docs/howto/steps.md. The other modules come from the cache of this machine. It also runs the test of the guide, a program
// with a node, and the quickstart of the installed binary.
const installScript = `
cache=$(go env GOMODCACHE)
(cd "$SOURCE" && go mod download)
mkdir repository program
(cd "$SOURCE" && git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T -) | tar -x -C repository
git -C repository init -q
git -C repository add .
git -C repository -c user.name=test -c user.email=test@example.com commit -q -m test
URL=file://$PWD/repository
export GIT_ALLOW_PROTOCOL=file GOSUMDB=off GOPROXY="file://$cache/cache/download"
export PATH="$(go env GOROOT)/bin:$PATH" GOTOOLCHAIN=local GOMODCACHE="$PWD/modules" GOFLAGS="$GOFLAGS -modcacherw -trimpath -buildvcs=false -mod=mod"
cd program
go mod init example.com/program
go mod edit -go=1.27.0
cp ../repository/examples/steps/main.go .
sed -n '/^export GOPRIVATE/,/^go get /p' ../repository/docs/howto/steps.md >../get.sh
grep '^go get ' ../get.sh
. ../get.sh
go get "github.com/runlog/runlog/client/steps@$(git -C ../repository rev-parse HEAD)"
go build -o program .
sed -n '/^\/\/ bakery_test.go/,/^}/p' ../repository/docs/howto/test.md >bakery_test.go
go test -vet=off -v . | grep -e '--- PASS'
test -f "$(go list -m -f '{{.Dir}}' github.com/runlog/runlog)/LICENSE"
grep -x 'go 1.27.0' go.mod
mkdir node
cp "$SOURCE/client/steps/stepstest/testdata/node.go" node
go run ./node >printed
diff /dev/null printed
version=$(go list -m -f '{{.Version}}' github.com/runlog/runlog)
embedded() { go list -deps -f '{{range .EmbedFiles}}{{$.ImportPath}} {{println .}}{{end}}' github.com/runlog/runlog/cmd/runlog; }
embedded >downloaded
(cd ../repository && embedded) | diff - downloaded
GOBIN="$PWD/bin" GOFLAGS="${GOFLAGS% -mod=mod}" go install "github.com/runlog/runlog/cmd/runlog@$version"
bin/runlog quickstart
go version -m program
`

func TestInstallFromAGitURL(t *testing.T) {
	tier.Broad(t)
	t.Parallel()
	source, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", installScript)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "SOURCE="+source, "RUNLOG_BINARY="+localnode.Binary(t))
	for _, name := range []string{"NODE_HTTP", "NODE_RAFT"} {
		addr, err := freeport.Addr()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Env = append(cmd.Env, name+"="+addr)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	_, built, _ := strings.Cut(string(out), "program: go")
	if !strings.Contains(built, "github.com/runlog/runlog") || strings.Contains(built, "hashicorp") || strings.Contains(built, "badger") {
		t.Errorf("a program needs the client, and no library of the node:\n%s", built)
	}
}
