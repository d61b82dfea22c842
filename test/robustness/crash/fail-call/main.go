// fail-call runs a command, lists its file system calls below a directory, and can make one of them fail.
//
//	fail-call -root DIR -trace FILE [-fail "CALL PATH N" -errno NUMBER] COMMAND...
//
// Calls count only while FILE exists. Each is appended to it as "CALL PATH N", where PATH is relative to DIR,
// and N numbers the calls of that kind on that path. The failed call is the last, and ends with "failed".
//
// A seccomp filter reports the calls, so it sees every thread and child process, and also the calls that bypass
// libc. strace could not do this: it counts calls per thread, and a thread pool distributes them at random.
// SIGTERM is passed on. Needs Linux 5.19.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
)

var (
	root      = flag.String("root", "", "the directory whose calls count")
	traceFile = flag.String("trace", "", "the file that receives the calls while it exists")
	failing   = flag.String("fail", "", "the call that fails, as in the trace")
	errno     = flag.Int("errno", int(syscall.EIO), "its error")
)

// Matches the IDs and times in file names, which differ between runs.
var varyingPart = regexp.MustCompile(`[0-9a-f][0-9a-fTZ-]{7,}`)

var descriptorPath = regexp.MustCompile(`^/proc/self/fd/(\d+)(.*)`)

func main() {
	flag.Parse()

	// The thread that runs the command can wait for the other one while it holds a processor.
	runtime.GOMAXPROCS(4)

	listener := make(chan uintptr, 1)
	go runCommand(listener)
	supervise(<-listener)
}

// runCommand filters its own thread, from which the command inherits the filter, and exits with the command.
func runCommand(listener chan<- uintptr) {
	runtime.LockOSThread()

	command := exec.Command(flag.Arg(0), flag.Args()[1:]...)
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, os.Stdout, os.Stderr
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)

	listener <- installFilter()
	if err := command.Start(); err != nil {
		log.Fatal(err)
	}
	go func() { command.Process.Signal(<-terminated) }()

	command.Wait()
	status := command.ProcessState.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		os.Exit(128 + int(status.Signal()))
	}
	os.Exit(status.ExitStatus())
}

func supervise(listener uintptr) {
	counts := map[string]int{}
	hasFailed := false

	for {
		request, ok := receive(listener)
		if !ok {
			continue
		}

		var result syscall.Errno
		if !hasFailed && record(describe(request), counts) {
			result, hasFailed = syscall.Errno(*errno), true
		}
		respond(listener, request, result)
	}
}

// record appends a call to the trace, if that exists, and returns whether the call must fail.
func record(name string, counts map[string]int) bool {
	if name == "" {
		return false
	}

	trace, err := os.OpenFile(*traceFile, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return false
	}
	defer trace.Close()

	counts[name]++
	line := fmt.Sprint(name, " ", counts[name])
	fails := line == *failing
	if fails {
		line += " failed"
	}
	fmt.Fprintln(trace, line)
	return fails
}

// describe returns "CALL PATH", or "" if the call does not count.
func describe(request *notification) string {
	call := calls[uintptr(request.number)]
	if request.number == syscall.SYS_FCNTL && !requestsLock(request) {
		return ""
	}

	path := pathOf(request, call.target)
	if path != *root && !strings.HasPrefix(path, *root+"/") {
		return ""
	}
	relative := "." + strings.TrimSuffix(path[len(*root):], " (deleted)")
	return call.name + " " + varyingPart.ReplaceAllString(relative, "#")
}

// requestsLock returns whether a call of fcntl takes or tests a lock. Like close, a release must take effect.
func requestsLock(request *notification) bool {
	// The first field of struct flock is the type.
	return lockCommands[request.args[1]] && readMemory(request.pid, request.args[2], 1)[0] != syscall.F_UNLCK
}

func pathOf(request *notification, target target) string {
	const atCurrentDir = -100
	descriptor, name := int32(request.args[0]), ""
	switch target {
	case byPath:
		descriptor, name = atCurrentDir, readString(request.pid, request.args[0])
	case byDirAndPath:
		name = readString(request.pid, request.args[1])
	}

	link := fmt.Sprint("fd/", descriptor)
	if match := descriptorPath.FindStringSubmatch(name); match != nil {
		link, name = "fd/"+match[1], match[2]
	} else if filepath.IsAbs(name) {
		return filepath.Clean(name)
	} else if descriptor == atCurrentDir {
		link = "cwd"
	}

	// The link is missing if the descriptor is invalid or the thread has exited.
	base, err := os.Readlink(fmt.Sprintf("/proc/%d/%s", request.pid, link))
	if err != nil {
		return ""
	}
	return filepath.Join(base, name)
}

func readString(pid uint32, address uint64) string {
	text, _, _ := bytes.Cut(readMemory(pid, address, 1024), []byte{0})
	return string(text)
}

// readMemory returns zeros in place of the bytes that it cannot read.
func readMemory(pid uint32, address uint64, length int) []byte {
	buffer := make([]byte, length)
	memory, err := syscall.Open(fmt.Sprintf("/proc/%d/mem", pid), syscall.O_RDONLY, 0)
	if err != nil {
		return buffer
	}
	defer syscall.Close(memory)

	syscall.Pread(memory, buffer, int64(address))
	return buffer
}
