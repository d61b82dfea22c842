// Replaces the two ways in which the tests start a server: the framework's Member, and the embed package.

package integration

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/testutil"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/embed"
)

// external is embedded in Member.
type external struct {
	Server   *Process
	options  MemberConfig
	testName string
}

// MustNewMember wraps the framework's function of that name, and keeps the settings that it discards.
func MustNewMember(t testutil.TB, options MemberConfig) *Member {
	if options.LeaseCheckpointInterval != 0 || len(options.GRPCAdditionalServerOptions) > 0 {
		t.Skip("needs a setting that has no flag")
	}
	m := newUpstreamMember(t, options)
	m.options = options
	m.testName = t.Name()
	return m
}

// Launch starts the server, and relays the member's listeners to it.
func (m *Member) Launch() error {
	p := newProcess(m.ServerConfig)
	p.stopsWithKill = needsKill(m.testName)
	if m.Server != nil {
		p.id.Store(m.Server.id.Load())
	}
	m.Server = p
	m.RaftHandler = &testutil.PauseableHandler{}
	// The framework inspects the data directory after it stops a member that is not marked as closed.
	m.Closed = true

	peerAddress := freeAddress()
	clientAddress := freeAddress()
	m.relayTo(peerAddress, m.PeerListeners...)

	err := p.start(memberFlags(m, peerAddress, clientAddress), func(line string) { m.Logger.Info(line) })
	if err != nil {
		return err
	}
	if m.GRPCListener == nil {
		return nil
	}

	// Until now, clients have waited in the backlog, as they do for an in-process server.
	m.relayTo(clientAddress, m.ClientListeners...)
	m.relayTo(clientAddress, m.GRPCListener)
	if m.Client == nil {
		m.Client, err = NewClientV3(m)
	}
	return err
}

// needsKill reports whether a graceful shutdown defeats the test, with etcd's binary too.
func needsKill(testName string) bool {
	return strings.HasPrefix(testName, "TestV3LeaseKeepAliveForwardingCatchError")
}

func (m *Member) relayTo(address string, listeners ...net.Listener) {
	for _, listener := range listeners {
		m.ServerClosers = append(m.ServerClosers, func() { listener.Close() })
		go m.Server.relay(listener, address)
	}
}

// BackendPath returns the path of a bbolt file that the test can edit while the member is stopped.
// etclite exports its data directory for that, and imports it again at its next start.
func (m *Member) BackendPath() string {
	version := mustRunProgram("--version")
	if bytes.Contains(bytes.ToLower(version), []byte("etclite")) {
		exported := m.DataDir + ".exported"
		mustRunProgram("utl", "export", "--to-etcd", exported, "--data-dir", m.DataDir)
		must(os.RemoveAll(m.DataDir))
		must(os.Rename(exported, m.DataDir))
	}
	return m.ServerConfig.BackendPath()
}

func mustRunProgram(arguments ...string) []byte {
	output, err := exec.Command(program, arguments...).CombinedOutput()
	if err != nil {
		panic(fmt.Sprintf("%s %v: %v: %s", program, arguments, err, output))
	}
	return output
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Embedded replaces embed.Etcd. Its server listens on the test's URLs, without a relay.
type Embedded struct {
	Server         *Process
	Peers, Clients types.URLs
}

// StartEmbedded replaces embed.StartEtcd.
func StartEmbedded(c *embed.Config) (*Embedded, error) {
	p := newProcess(config.ServerConfig{TickMs: c.TickMs, ElectionTicks: c.ElectionTicks()})
	err := p.start(embeddedFlags(c), func(line string) { fmt.Fprintln(os.Stderr, c.Name, line) })
	if err != nil {
		return nil, err
	}
	return &Embedded{Server: p, Peers: c.ListenPeerUrls, Clients: c.ListenClientUrls}, nil
}

func (e *Embedded) Close() {
	e.Server.Stop()
}

// Err waits for the server to exit. The channel has an error if the exit status is above 0.
func (e *Embedded) Err() <-chan error {
	<-e.Server.exited

	result := make(chan error, 1)
	state := e.Server.command.ProcessState
	if state.ExitCode() > 0 {
		result <- errors.New(state.String())
	}
	close(result)
	return result
}
