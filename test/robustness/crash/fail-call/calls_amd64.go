package main

import (
	"maps"
	"syscall"
)

const sysSeccomp = 317

func init() {
	maps.Copy(calls, map[uintptr]call{
		syscall.SYS_OPEN:       {"open", byPath},
		syscall.SYS_ACCESS:     {"lookup", byPath},
		syscall.SYS_STAT:       {"lookup", byPath},
		syscall.SYS_LSTAT:      {"lookup", byPath},
		syscall.SYS_READLINK:   {"lookup", byPath},
		syscall.SYS_NEWFSTATAT: {"lookup", byDirAndPath},
		332:                    {"lookup", byDirAndPath}, // statx
		327:                    {"read", byDescriptor},   // preadv2
		328:                    {"write", byDescriptor},  // pwritev2
		syscall.SYS_MKDIR:      {"mkdir", byPath},
		syscall.SYS_RENAME:     {"rename", byPath},
		316:                    {"rename", byDirAndPath}, // renameat2
		syscall.SYS_LINK:       {"link", byPath},
		syscall.SYS_UNLINK:     {"remove", byPath},
		syscall.SYS_RMDIR:      {"remove", byPath},
		syscall.SYS_CHMOD:      {"setattr", byPath},
		syscall.SYS_CHOWN:      {"setattr", byPath},
		syscall.SYS_LCHOWN:     {"setattr", byPath},
	})
}
