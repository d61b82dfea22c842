// The framework advertises Unix sockets that it has opened itself. This file relays them to the TCP ports of the server.
// A Unix socket identifies the process that dialed it, so the relay can partition members without parsing their traffic.

package integration

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"go.etcd.io/etcd/client/pkg/v3/types"
)

// processes maps the ID of a process group to its *Process.
var processes sync.Map

// lossyConnections maps each net.Conn that has dropped bytes to a function that reports whether it is still partitioned.
// Such a connection stays silent, and is closed when its partition ends.
var lossyConnections sync.Map

// partitions holds the faults that a test has injected into one member.
type partitions struct {
	isIsolated atomic.Bool
	peerIDs    sync.Map
}

func (p *Process) CutPeer(id types.ID) {
	p.partitions.peerIDs.Store(id, true)
}

func (p *Process) MendPeer(id types.ID) {
	p.partitions.peerIDs.Delete(id)
	closeLossyConnections()
}

func (p *Process) PauseSending() {
	p.partitions.isIsolated.Store(true)
}

func (p *Process) ResumeSending() {
	p.partitions.isIsolated.Store(false)
	closeLossyConnections()
}

func closeLossyConnections() {
	for connection, isPartitioned := range lossyConnections.Range {
		if !isPartitioned.(func() bool)() {
			connection.(net.Conn).Close()
			lossyConnections.Delete(connection)
		}
	}
}

func (p *Process) blocks(peer *Process) bool {
	_, isBlocked := p.partitions.peerIDs.Load(types.ID(peer.id.Load()))
	return isBlocked || p.partitions.isIsolated.Load()
}

// dialerOf returns the server that opened a connection, or nil if the test itself did.
func dialerOf(connection net.Conn) *Process {
	socket, err := connection.(syscall.Conn).SyscallConn()
	if err != nil {
		return nil
	}

	var dialer *Process
	socket.Control(func(fd uintptr) {
		credentials, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
		if err != nil {
			return
		}
		group, _ := syscall.Getpgid(int(credentials.Pid))
		found, _ := processes.Load(group)
		dialer, _ = found.(*Process)
	})
	return dialer
}

// relay forwards the connections of a listener to address, until the listener is closed.
func (p *Process) relay(listener net.Listener, address string) {
	for {
		incoming, err := listener.Accept()
		if err != nil {
			return
		}
		outgoing, err := net.Dial("tcp", address)
		if err != nil {
			incoming.Close()
			continue
		}

		peer := dialerOf(incoming)
		isPartitioned := func() bool {
			return peer != nil && (p.blocks(peer) || peer.blocks(p))
		}
		go forward(incoming, outgoing, isPartitioned)
		go forward(outgoing, incoming, isPartitioned)
	}
}

func forward(from, to net.Conn, isPartitioned func() bool) {
	defer from.Close()
	defer to.Close()

	buffer := make([]byte, 64<<10)
	hasDropped := false
	for {
		n, err := from.Read(buffer)
		switch {
		case err != nil:
			return
		case isPartitioned():
			hasDropped = true
			lossyConnections.Store(from, isPartitioned)
		case hasDropped:
			return
		default:
			// After an error, the other direction delivers what it has and closes both connections.
			to.Write(buffer[:n])
		}
	}
}
