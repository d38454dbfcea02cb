package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/sleep"
)

// postgres is an installation of PostgreSQL.
type postgres struct {
	bin     string // the folder of its programs
	version string
	owner   *syscall.Credential // nil, unless this process is root, as which PostgreSQL does not run
}

func findPostgres() (*postgres, error) {
	program, err := exec.LookPath("postgres")
	if err != nil {
		debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
		if len(debian) == 0 {
			return nil, errors.New("the program postgres is not in PATH; install PostgreSQL")
		}
		program = debian[len(debian)-1]
	}
	if program, err = filepath.EvalSymlinks(program); err != nil {
		return nil, err
	}
	out, err := exec.Command(program, "--version").Output()
	words := strings.Fields(string(out)) // postgres (PostgreSQL) 15.8
	if err != nil || len(words) < 3 {
		return nil, fmt.Errorf("%s --version: %q, %v", program, out, err)
	}
	p := &postgres{bin: filepath.Dir(program), version: words[2]}
	if os.Geteuid() == 0 {
		nobody, err := user.Lookup("nobody")
		if err != nil {
			return nil, err
		}
		p.owner = &syscall.Credential{}
		if _, err := fmt.Sscan(nobody.Uid+" "+nobody.Gid, &p.owner.Uid, &p.owner.Gid); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (p *postgres) command(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.bin, program), args...)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: p.owner}
	return cmd
}

// start runs a new server that syncs each commit. It returns the process and the URL.
func (p *postgres) start(ctx context.Context, dir string) (*exec.Cmd, string, error) {
	if p.owner != nil {
		if err := os.Chown(dir, int(p.owner.Uid), int(p.owner.Gid)); err != nil {
			return nil, "", err
		}
	}
	if out, err := p.command(dir, "initdb", "-D", dir, "-U", "bench", "--auth=trust", "--encoding=UTF8", "--no-locale").CombinedOutput(); err != nil {
		return nil, "", fmt.Errorf("initdb: %w: %s", err, out)
	}
	number, err := freeport.Take(1)
	if err != nil {
		return nil, "", err
	}
	port := strconv.Itoa(number)
	server := p.command(dir, "postgres", "-D", dir, "-h", "127.0.0.1", "-p", port, "-k", "", "-c", "fsync=on", "-c", "synchronous_commit=on")
	var log strings.Builder
	server.Stderr = &log
	if err := server.Start(); err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for p.command(dir, "pg_isready", "-h", "127.0.0.1", "-p", port, "-U", "bench", "-d", "postgres").Run() != nil {
		if err := sleep.For(ctx, 100*time.Millisecond); err != nil {
			interrupt(server)
			return nil, "", fmt.Errorf("postgres did not start: %w: %s", err, &log)
		}
	}
	return server, "postgres://bench@127.0.0.1:" + port + "/postgres?sslmode=disable", nil
}
