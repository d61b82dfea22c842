package main

import (
	"maps"
	"syscall"
)

const sysSeccomp = 277

func init() {
	maps.Copy(calls, map[uintptr]call{
		syscall.SYS_FSTATAT: {"lookup", byDirAndPath},
		291:                 {"lookup", byDirAndPath}, // statx
		286:                 {"read", byDescriptor},   // preadv2
		287:                 {"write", byDescriptor},  // pwritev2
		276:                 {"rename", byDirAndPath}, // renameat2
	})
}
