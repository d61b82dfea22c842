package main

import (
	"syscall"
	"time"
)

// pause is a more precise time.Sleep, which can be up to a millisecond late. A signal may interrupt it.
func pause(d time.Duration) {
	wait := syscall.NsecToTimespec(d.Nanoseconds())
	syscall.Nanosleep(&wait, nil)
}
