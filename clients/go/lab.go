package lifeboat

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

const (
	protocol = 1
	// Containers take some seconds to be removed.
	exitTimeout = time.Minute
)

// Error is a request that the lab could not carry out.
type Error struct {
	// Kind is the kind of the error in the protocol, such as "invalid" or "step-failed".
	Kind    string
	Message string
}

func (e *Error) Error() string { return e.Message }

// lab is the process of `lifeboat lab up --stdio`.
type lab struct {
	process  *exec.Cmd
	progress bytes.Buffer

	// exchange guards the pipes, so that each request gets its own response.
	exchange  sync.Mutex
	requests  io.Writer
	responses *json.Decoder
}

func startLab() (*lab, error) {
	program := cmp.Or(os.Getenv("LIFEBOAT"), "lifeboat")
	l := &lab{process: exec.Command(program, "lab", "up", "--stdio")}
	l.process.Stderr = &l.progress
	// In its own session, it survives a kill of the test's process group, and can still
	// stop the servers. It ends when its input closes.
	l.process.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	requests, err := l.process.StdinPipe()
	if err != nil {
		return nil, err
	}
	responses, err := l.process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	l.requests, l.responses = requests, json.NewDecoder(responses)
	if err := l.process.Start(); err != nil {
		return nil, fmt.Errorf("%w; install the program, or name it in the variable LIFEBOAT", err)
	}
	return l, nil
}

// request sends a request, and decodes its response into the second argument.
func (l *lab) request(request, response any) error {
	line, err := json.Marshal(request)
	if err != nil {
		return err
	}
	received, err := l.send(append(line, '\n'))
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, os.ErrClosed) {
		return errors.New("the drill has ended, or `lifeboat lab up --stdio` has exited")
	} else if err != nil {
		return err
	}
	var head struct {
		Response string
		Error
	}
	if err := json.Unmarshal(received, &head); err != nil {
		return err
	}
	if head.Response == "error" {
		return &head.Error
	}
	return json.Unmarshal(received, response)
}

func (l *lab) send(line []byte) (json.RawMessage, error) {
	l.exchange.Lock()
	defer l.exchange.Unlock()
	if _, err := l.requests.Write(line); err != nil {
		return nil, err
	}
	var received json.RawMessage
	err := l.responses.Decode(&received)
	return received, err
}

// close returns the standard error of the lab, when its servers are gone. An unfinished
// drill keeps its logs.
func (l *lab) close() string {
	// The lab can have exited already, and its exit code repeats the result.
	_ = l.process.Process.Signal(syscall.SIGTERM)
	killer := time.AfterFunc(exitTimeout, func() { _ = l.process.Process.Kill() })
	defer killer.Stop()
	_ = l.process.Wait()
	return l.progress.String()
}
