package main

import "syscall"

// How the first arguments of a call name its file.
type target int

const (
	byDescriptor target = iota
	byPath
	byDirAndPath
)

type call struct {
	name   string
	target target
}

// F_GETLK, F_SETLK, F_SETLKW and their variants for open file descriptions.
var lockCommands = map[uint64]bool{5: true, 6: true, 7: true, 36: true, 37: true, 38: true}

// The calls of every architecture. close is left out, because the kernel closes a descriptor even if the call
// fails, which a filter cannot imitate.
var calls = map[uintptr]call{
	syscall.SYS_OPENAT:          {"open", byDirAndPath},
	437:                         {"open", byDirAndPath}, // openat2
	syscall.SYS_FACCESSAT:       {"lookup", byDirAndPath},
	439:                         {"lookup", byDirAndPath}, // faccessat2
	syscall.SYS_READLINKAT:      {"lookup", byDirAndPath},
	syscall.SYS_FSTAT:           {"fstat", byDescriptor},
	syscall.SYS_STATFS:          {"statfs", byPath},
	syscall.SYS_FSTATFS:         {"statfs", byDescriptor},
	syscall.SYS_GETDENTS64:      {"list", byDescriptor},
	syscall.SYS_READ:            {"read", byDescriptor},
	syscall.SYS_READV:           {"read", byDescriptor},
	syscall.SYS_PREAD64:         {"read", byDescriptor},
	syscall.SYS_PREADV:          {"read", byDescriptor},
	syscall.SYS_WRITE:           {"write", byDescriptor},
	syscall.SYS_WRITEV:          {"write", byDescriptor},
	syscall.SYS_PWRITE64:        {"write", byDescriptor},
	syscall.SYS_PWRITEV:         {"write", byDescriptor},
	syscall.SYS_FALLOCATE:       {"allocate", byDescriptor},
	syscall.SYS_TRUNCATE:        {"truncate", byPath},
	syscall.SYS_FTRUNCATE:       {"truncate", byDescriptor},
	syscall.SYS_FSYNC:           {"sync", byDescriptor},
	syscall.SYS_FDATASYNC:       {"sync", byDescriptor},
	syscall.SYS_SYNC_FILE_RANGE: {"sync", byDescriptor},
	syscall.SYS_MKDIRAT:         {"mkdir", byDirAndPath},
	syscall.SYS_RENAMEAT:        {"rename", byDirAndPath},
	syscall.SYS_LINKAT:          {"link", byDirAndPath},
	syscall.SYS_UNLINKAT:        {"remove", byDirAndPath},
	syscall.SYS_FCHMOD:          {"setattr", byDescriptor},
	syscall.SYS_FCHMODAT:        {"setattr", byDirAndPath},
	syscall.SYS_FCHOWN:          {"setattr", byDescriptor},
	syscall.SYS_FCHOWNAT:        {"setattr", byDirAndPath},
	syscall.SYS_UTIMENSAT:       {"setattr", byDirAndPath},
	syscall.SYS_FLOCK:           {"lock", byDescriptor},
	syscall.SYS_FCNTL:           {"lock", byDescriptor},
}
