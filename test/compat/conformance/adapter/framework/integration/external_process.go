// Runs the binary under test in place of an in-process server.

package integration

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/storage/backend"
)

const (
	pollInterval    = 20 * time.Millisecond
	stopTimeout     = 3 * time.Second
	logLineBytesMax = 64 << 20
)

// program is the path of the binary under test.
var program = os.Getenv("ETCD_PROGRAM")

// Process is one run of the binary. It has those methods of etcdserver.EtcdServer that the tests call.
type Process struct {
	Cfg config.ServerConfig

	command       *exec.Cmd
	stopsWithKill bool
	// controlAddress is an additional client address without TLS, for the calls in this file.
	controlAddress string
	maintenance    pb.MaintenanceClient
	id             atomic.Uint64
	partitions     partitions
	ready, exited  chan struct{}
	// logLines may be read once exited is closed.
	logLines []string
}

var portsUsed atomic.Int32

// freeAddress relies on the test having its own network namespace.
func freeAddress() string {
	return fmt.Sprintf("127.0.0.1:%d", 10000+portsUsed.Add(1))
}

func newProcess(cfg config.ServerConfig) *Process {
	return &Process{
		Cfg:            cfg,
		controlAddress: freeAddress(),
		ready:          make(chan struct{}),
		exited:         make(chan struct{}),
	}
}

// start returns once the server runs, which needs no quorum. It fails if the server exits with an error before that.
func (p *Process) start(f flags, log func(line string)) error {
	metricsAddress := freeAddress()
	f["listen-metrics-urls"] = "http://" + metricsAddress
	f["listen-client-urls"] = fmt.Sprintf("%s,http://%s", f["listen-client-urls"], p.controlAddress)

	p.command = exec.Command(program, f.arguments()...)
	p.command.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir()}
	p.command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stderr, err := p.command.StderrPipe()
	if err != nil {
		return err
	}
	if err = p.command.Start(); err != nil {
		return err
	}
	processes.Store(p.command.Process.Pid, p)
	fmt.Fprintf(os.Stderr, "adapter: started %s\n", p.command)

	connection := dialControl(p.controlAddress)
	p.maintenance = pb.NewMaintenanceClient(connection)
	go func() {
		p.readLog(stderr, log)
		p.command.Wait()
		fmt.Fprintf(os.Stderr, "adapter: %s exited: %s\n", f["name"], p.command.ProcessState)
		connection.Close()
		close(p.exited)
	}()

	// etcd opens its metrics port last, and responds on its client ports only with a quorum.
	p.poll(time.Minute, func() bool { return acceptsConnections(metricsAddress) })
	p.poll(time.Second, func() bool { return p.status() != nil })
	if p.hasExited() && !p.command.ProcessState.Success() {
		return fmt.Errorf("%s: %s", p.command.ProcessState, strings.Join(p.logLines, "\n"))
	}

	go func() {
		hasLeader := p.poll(time.Minute, func() bool { return p.Lead() != 0 })
		if hasLeader {
			close(p.ready)
		}
	}()
	return nil
}

// dialControl returns a connection that reconnects without backoff, so that it notices a started server at once.
func dialControl(address string) *grpc.ClientConn {
	parameters := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: pollInterval, MaxDelay: pollInterval, Multiplier: 1},
		MinConnectTimeout: time.Minute,
	}
	plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
	connection, err := grpc.NewClient(address, plaintext, grpc.WithConnectParams(parameters))
	must(err)
	return connection
}

func (p *Process) readLog(stderr io.Reader, log func(line string)) {
	lines := bufio.NewScanner(stderr)
	lines.Buffer(nil, logLineBytesMax)
	for lines.Scan() {
		p.logLines = append(p.logLines, lines.Text())
		log(lines.Text())
	}
}

func (p *Process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// poll reports whether the condition became true before the timeout, and before the server exited.
func (p *Process) poll(timeout time.Duration, condition func() bool) bool {
	deadline := time.Now().Add(timeout)
	for !p.hasExited() && time.Now().Before(deadline) {
		if condition() {
			return true
		}
		time.Sleep(pollInterval)
	}
	return false
}

func acceptsConnections(address string) bool {
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return false
	}
	connection.Close()
	return true
}

// status records the member's ID. It returns nil if the server does not respond.
func (p *Process) status() *pb.StatusResponse {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()

	response, err := p.maintenance.Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return nil
	}
	p.id.Store(response.Header.MemberId)
	return response
}

func (p *Process) MemberID() types.ID {
	p.poll(time.Minute, func() bool { return p.id.Load() != 0 || p.status() != nil })
	return types.ID(p.id.Load())
}

func (p *Process) Lead() uint64 {
	// The framework calls this in loops without a pause, which would starve the servers.
	time.Sleep(2 * time.Millisecond)
	return p.status().GetLeader()
}

func (p *Process) Leader() types.ID             { return types.ID(p.Lead()) }
func (p *Process) AppliedIndex() uint64         { return p.status().GetRaftAppliedIndex() }
func (p *Process) ReadyNotify() <-chan struct{} { return p.ready }
func (p *Process) StopNotify() <-chan struct{}  { return p.exited }

func (p *Process) Alarm(ctx context.Context, request *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	return p.maintenance.Alarm(ctx, request)
}

// ClusterVersion returns nil until the members have agreed on a version.
func (p *Process) ClusterVersion() *string {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + p.controlAddress + "/version")
	if err != nil {
		return nil
	}
	defer response.Body.Close()

	var versions struct{ EtcdCluster string }
	err = json.NewDecoder(response.Body).Decode(&versions)
	if err != nil || !strings.HasPrefix(versions.EtcdCluster, "3.") {
		return nil
	}
	return &versions.EtcdCluster
}

// Stop waits for a graceful shutdown.
func (p *Process) Stop() {
	p.command.Process.Signal(syscall.SIGTERM)
	<-p.exited
}

// HardStop has no exact equivalent: SIGTERM also transfers the leadership, and SIGKILL also fails the calls in flight.
// SIGTERM is the default, because BackendPath can only export the data directory after a graceful shutdown.
func (p *Process) HardStop() {
	kill := func() { p.command.Process.Kill() }
	if p.stopsWithKill {
		kill()
	}

	timer := time.AfterFunc(stopTimeout, kill)
	defer timer.Stop()
	p.Stop()
}

// A corruption check cannot be triggered from outside, so these methods wait for the periodic one that memberFlags enables.

func (p *Process) CorruptionChecker() *Process {
	return p
}

func (p *Process) CompactHashCheck() {
	time.Sleep(3 * corruptionCheckInterval)
}

func (p *Process) PeriodicCheck() error {
	time.Sleep(3 * corruptionCheckInterval)
	return nil
}

// These methods only let the packages compile. expectations.ts omits the tests that call them.

const inProcessOnly = "adapter: this method needs an in-process server"

func (p *Process) Backend() backend.Backend                 { panic(inProcessOnly) }
func (p *Process) FirstCommitInTermNotify() <-chan struct{} { panic(inProcessOnly) }
func (p *Process) TryTransferLeadershipOnShutdown() error   { panic(inProcessOnly) }
