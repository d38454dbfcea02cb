package freeport

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const childEnv = "FREEPORT_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) == "" {
		os.Exit(m.Run())
	}
	for range 300 { // more ports than one block has
		a, err := Addr()
		if err != nil {
			panic(err)
		}
		println(a)
	}
	_, _ = os.Stdin.Read(make([]byte, 1)) // keeps its blocks until the test closes its input
}

// TestNobodyIsGivenAPortTwice: no port is returned twice, neither in one process nor in several at the same
// time.
func TestNobodyIsGivenAPortTwice(t *testing.T) {
	t.Parallel()
	given := map[string]int{}
	for range 4 {
		child := exec.Command(os.Args[0])
		child.Env = append(os.Environ(), childEnv+"=1")
		in, err := child.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := child.StderrPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { in.Close(); _ = child.Wait() }()
		buf := make([]byte, 0, 1<<16)
		for strings.Count(string(buf), "\n") < 300 {
			n, err := out.Read(buf[len(buf):cap(buf)])
			if err != nil {
				t.Fatalf("%v after %q", err, buf)
			}
			buf = buf[:len(buf)+n]
		}
		for a := range strings.FieldsSeq(string(buf)) {
			given[a]++
		}
	}
	if len(given) != 4*300 {
		t.Errorf("%d different ports, want %d", len(given), 4*300)
	}
}

// TestTakeSkipsWhatIsInUse: consecutive ports do not include one that is in use.
func TestTakeSkipsWhatIsInUse(t *testing.T) {
	port, err := Take(1)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", addr(port+2))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got, err := Take(3)
	if err != nil || got <= port+2 {
		t.Errorf("3 ports from %d on, %v; %d is in use", got, err, port+2)
	}
	if _, err := Take(blockSize); err == nil {
		t.Error("more ports in a row than a block has")
	}
}
