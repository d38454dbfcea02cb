package acphost

import (
	"io"
	"os"
	"os/exec"
)

// Instance is an agent that was started and speaks ACP. [Config.Launch] returns it. All fields are required, except PID.
type Instance struct {
	// PID names the instance in the log.
	PID int
	// Input takes the messages for the agent. The host closes it to ask the agent to end.
	Input io.WriteCloser
	// Output has the agent's messages. Close must end a Read that waits.
	Output io.ReadCloser
	// Kill ends the agent at once. It can be called several times, also after the end.
	Kill func()
	// Wait waits for the agent's end and describes it, for example as "exit status 3". It is called once.
	Wait func() (exit string, err error)
}

// launchCommand starts c.Command as a child process.
func (c *Config) launchCommand() (Instance, error) {
	cmd := exec.Command(c.Command[0], c.Command[1:]...)
	cmd.Env, cmd.Stderr = c.Env, c.AgentLog
	cmd.WaitDelay = exitTimeout // processes that it started may keep its standard error open
	in, err := cmd.StdinPipe()
	if err != nil {
		return Instance{}, err
	}
	// The host creates the pipe for the output itself, instead of leaving that to cmd. So cmd.Wait returns when the agent's
	// process has ended, even if a process that the agent has started still has the write end open.
	out, writeEnd, err := os.Pipe()
	if err != nil {
		return Instance{}, err
	}
	defer writeEnd.Close()
	cmd.Stdout = writeEnd
	start := c.Start
	if start == nil {
		start = (*exec.Cmd).Start
	}
	if err := start(cmd); err != nil {
		out.Close()
		return Instance{}, err
	}
	return Instance{
		PID: cmd.Process.Pid, Input: in, Output: out,
		Kill: func() { _ = cmd.Process.Kill() }, // it may have ended already
		Wait: func() (string, error) {
			err := cmd.Wait()
			return cmd.ProcessState.String(), err
		},
	}, nil
}
