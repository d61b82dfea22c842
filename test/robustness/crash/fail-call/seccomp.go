package main

// See seccomp_unotify(2).

import (
	"log"
	"syscall"
	"unsafe"
)

const (
	prSetNoNewPrivs  = 38
	setModeFilter    = 1
	newListener      = 1 << 3
	waitKillableRecv = 1 << 5 // a signal must not repeat a call that has been counted
	returnAllow      = 0x7fff0000
	returnNotify     = 0x7fc00000
	ioctlReceive     = 0xc0502100
	ioctlSend        = 0xc0182101
	flagContinue     = 1
)

// struct seccomp_notif
type notification struct {
	id                 uint64
	pid, flags         uint32
	number, arch       uint32
	instructionPointer uint64
	args               [6]uint64
}

// struct seccomp_notif_resp
type response struct {
	id    uint64
	value int64
	error int32
	flags uint32
}

// installFilter makes the current thread and its future children report `calls` to the returned descriptor.
func installFilter() uintptr {
	filter := []syscall.SockFilter{{Code: syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS}}
	for number := range calls {
		filter = append(filter,
			syscall.SockFilter{Code: syscall.BPF_JMP | syscall.BPF_JEQ, K: uint32(number), Jf: 1},
			syscall.SockFilter{Code: syscall.BPF_RET, K: returnNotify})
	}
	filter = append(filter, syscall.SockFilter{Code: syscall.BPF_RET, K: returnAllow})
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	syscall.RawSyscall6(syscall.SYS_PRCTL, prSetNoNewPrivs, 1, 0, 0, 0, 0)
	listener, _, errno := syscall.RawSyscall(
		sysSeccomp, setModeFilter, newListener|waitKillableRecv, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		log.Fatal("seccomp: ", errno)
	}
	return listener
}

// receive waits for a call. It returns false if a signal has interrupted the wait or the call.
func receive(listener uintptr) (*notification, bool) {
	request := &notification{}
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, listener, ioctlReceive, uintptr(unsafe.Pointer(request)))
	return request, errno == 0
}

// respond fails the call without executing it, or lets it continue if errno is 0.
func respond(listener uintptr, request *notification, errno syscall.Errno) {
	result := response{id: request.id, error: -int32(errno)}
	if errno == 0 {
		result.flags = flagContinue
	}
	syscall.Syscall(syscall.SYS_IOCTL, listener, ioctlSend, uintptr(unsafe.Pointer(&result)))
}
