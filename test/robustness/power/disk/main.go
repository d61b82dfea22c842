// This command simulates a disk that loses power. It mounts an in-memory copy of a directory and reads commands from stdin:
//
//	cut N MS         cuts the power after N more changes or MS milliseconds, whichever comes first. All operations then
//	                 block. Replies "off COUNT" with the total number of changes
//	go on            restores the power without losing data. Replies "on"
//	break            fails all pending and future operations. Replies "broken"
//	leave SEED PATH  writes the surviving data to a new directory; allowed once. Replies "left FILES NAMES" with the number
//	                 of files that had unsynced changes and the number of lost directory entry changes
//
// When stdin closes, it unmounts the disk and exits. See ../DESIGN.md for what may be lost.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

var owner = fuse.Owner{Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid())}

func main() {
	from := flag.String("from", "", "directory with the initial disk contents")
	ignored := flag.String("ignore-syncs", "", "regular expression; matching files and directories are never synced")
	syncDelay := flag.Duration("sync-delay", 0, "minimum duration of a sync, which takes up to 1 ms more")
	writeRate := flag.Int64("write-rate", 0, "bytes per second that all writes share; 0 means no limit")
	uncached := flag.Bool("uncached", false, "the kernel caches no entries or attributes, as on a share")
	flag.Parse()
	if *uncached {
		cacheTimeout = 0
	}
	if err := run(*from, *ignored, *syncDelay, *writeRate); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(from, ignored string, syncDelay time.Duration, writeRate int64) error {
	var pattern *regexp.Regexp
	if ignored != "" {
		pattern = regexp.MustCompile(ignored)
	}
	// Ctrl-C signals the entire process group. This process must outlive its users, or the mount would be left behind.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	d := newDisk(pattern, syncDelay, writeRate)
	if from != "" {
		if err := d.load(d.nodes[fuse.FUSE_ROOT_ID], from, map[uint64]*node{}); err != nil {
			return err
		}
	}
	mountPoint, err := os.MkdirTemp("", "etclite-disk-")
	if err != nil {
		return err
	}
	defer os.Remove(mountPoint)
	server, err := fuse.NewServer(d, mountPoint, &fuse.MountOptions{
		Name: "forgetful", FsName: "forgetful", DirectMount: true, DisableXAttrs: true, DisableReadDirPlus: true,
	})
	if err != nil {
		return err
	}
	go server.Serve()
	if err := server.WaitMount(); err != nil {
		return err
	}
	fmt.Println("on", mountPoint)
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		reply, err := d.execute(commands.Text())
		if err != nil {
			reply = "error " + err.Error()
		}
		fmt.Println(reply)
	}
	d.fail()
	// server.Unmount waits for every copy of the mount, and each new mount namespace has one.
	if syscall.Unmount(mountPoint, syscall.MNT_DETACH) == nil {
		return nil
	}
	// Users other than root need fusermount.
	return server.Unmount()
}

func (d *disk) execute(command string) (string, error) {
	var changes, milliseconds int
	var seed uint64
	var path string
	if _, err := fmt.Sscanf(command, "cut %d %d", &changes, &milliseconds); err == nil {
		return fmt.Sprint("off ", d.cut(changes, time.Duration(milliseconds)*time.Millisecond)), nil
	}
	if command == "go on" {
		d.resume()
		return "on", nil
	}
	if command == "break" {
		d.fail()
		return "broken", nil
	}
	if _, err := fmt.Sscanf(command, "leave %d %s", &seed, &path); err == nil {
		d.lock.Lock()
		defer d.lock.Unlock()
		lost, err := d.leave(path, seed)
		return fmt.Sprintf("left %d %d", lost.files, lost.names), err
	}
	return "", fmt.Errorf("unknown command: %s", command)
}
