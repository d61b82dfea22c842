package main

import (
	"regexp"
	"sync"
	"syscall"
	"time"

	"math/rand/v2"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// A file or a directory.
type node struct {
	id      uint64
	mode    uint32
	links   uint32
	changed time.Time
	// The most recent name, matched against `ignored`.
	name string
	// Set for files only.
	content *file
	// Set for directories only: the entries that processes see, and the durable entries.
	children        map[string]*node
	durableChildren map[string]entry
}

// An open file.
type handle struct {
	node *node
	// Opened with O_DSYNC: a write is followed by a sync of the pages that it wrote, and of no others.
	isDurable bool
	written   map[int64]bool
	// For an open directory: its entries at the time of the first read.
	entries []fuse.DirEntry
}

// An in-memory file system that tracks which of its data is durable.
type disk struct {
	fuse.RawFileSystem
	lock sync.Mutex
	// Signals changes to isOff and isBroken.
	power *sync.Cond
	// While set, all operations block.
	isOff bool
	// Once set, all operations fail with EIO.
	isBroken bool
	// While isCounting is set, the power fails after offAfter more changes.
	isCounting bool
	offAfter   int

	clock   int64
	nodes   map[uint64]*node
	handles map[uint64]*handle
	next    uint64
	names   names
	// Syncs of files and directories with a matching name have no effect.
	ignored *regexp.Regexp
	// Minimum duration of a sync.
	syncDelay time.Duration
	writes    throttle
}

func newDisk(ignored *regexp.Regexp, syncDelay time.Duration, writeRate int64) *disk {
	d := &disk{
		ignored: ignored, syncDelay: syncDelay, writes: throttle{bytesPerSecond: writeRate},
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		nodes:         map[uint64]*node{},
		handles:       map[uint64]*handle{},
		next:          fuse.FUSE_ROOT_ID,
	}
	d.power = sync.NewCond(&d.lock)
	d.add(syscall.S_IFDIR|0o700, nil)
	return d
}

func (d *disk) add(mode uint32, content []byte) *node {
	n := &node{id: d.next, mode: mode, links: 1, changed: time.Now()}
	if mode&syscall.S_IFMT == syscall.S_IFDIR {
		n.children, n.durableChildren = map[string]*node{}, map[string]entry{}
	} else {
		n.content = newFile(content)
	}
	d.nodes[n.id] = n
	d.next++
	return n
}

// Starts an operation, blocking while the power is off. If it returns true, the caller holds the lock.
func (d *disk) begin() bool {
	d.lock.Lock()
	for d.isOff && !d.isBroken {
		d.power.Wait()
	}
	if d.isBroken {
		d.lock.Unlock()
		return false
	}
	return true
}

// Starts a mutating operation. These are counted, so that the power can fail after any one of them.
func (d *disk) beginChange() bool {
	if !d.begin() {
		return false
	}
	if d.isCounting {
		if d.offAfter == 0 {
			d.turnOff()
			d.lock.Unlock()
			return d.beginChange()
		}
		d.offAfter--
	}
	d.clock++
	return true
}

func (d *disk) turnOff() {
	d.isOff, d.isCounting = true, false
	d.power.Broadcast()
}

// Blocks until the power is cut, after `changes` more changes or the duration `after`, whichever comes first.
// Returns the total number of changes.
func (d *disk) cut(changes int, after time.Duration) int64 {
	d.lock.Lock()
	defer d.lock.Unlock()
	d.isCounting, d.offAfter = true, changes
	timer := time.AfterFunc(after, func() {
		d.lock.Lock()
		defer d.lock.Unlock()
		d.turnOff()
	})
	defer timer.Stop()
	for !d.isOff {
		d.power.Wait()
	}
	return d.clock
}

// Restores the power and unblocks pending operations.
func (d *disk) resume() {
	d.lock.Lock()
	defer d.lock.Unlock()
	d.isOff = false
	d.power.Broadcast()
}

// Fails all pending and future operations.
func (d *disk) fail() {
	d.lock.Lock()
	defer d.lock.Unlock()
	d.isOff, d.isBroken = true, true
	d.power.Broadcast()
}

func (d *disk) attributes(n *node, out *fuse.Attr) {
	out.Ino, out.Mode, out.Nlink, out.Blksize = n.id, n.mode, n.links, pageBytes
	if n.content != nil {
		out.Size = uint64(len(n.content.now))
		out.Blocks = (out.Size + sectorBytes - 1) / sectorBytes
	}
	out.SetTimes(&n.changed, &n.changed, &n.changed)
	out.Owner = owner
}

// All changes go through the kernel, so it may cache entries and attributes, unless --uncached is set.
var cacheTimeout = time.Hour

func (d *disk) entry(n *node, out *fuse.EntryOut) {
	out.NodeId = n.id
	out.SetEntryTimeout(cacheTimeout)
	out.SetAttrTimeout(cacheTimeout)
	d.attributes(n, &out.Attr)
}

func (d *disk) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if !d.begin() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	found := d.nodes[in.NodeId].children[name]
	if found == nil {
		return fuse.ENOENT
	}
	d.entry(found, out)
	return fuse.OK
}

func (d *disk) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !d.begin() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	out.SetTimeout(cacheTimeout)
	d.attributes(d.nodes[in.NodeId], &out.Attr)
	return fuse.OK
}

func (d *disk) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	n := d.nodes[in.NodeId]
	if size, isSet := in.GetSize(); isSet && n.content != nil {
		n.content.truncate(d.clock, int64(size))
		n.changed = time.Now()
	}
	if mode, isSet := in.GetMode(); isSet {
		n.mode = n.mode&syscall.S_IFMT | mode&^syscall.S_IFMT
	}
	if changed, isSet := in.GetMTime(); isSet {
		n.changed = changed
	}
	out.SetTimeout(cacheTimeout)
	d.attributes(n, &out.Attr)
	return fuse.OK
}

// Applies a change to directory entries. The caller must hold the lock.
func (d *disk) rename(removed, added *slot, n *node) {
	if removed != nil {
		delete(removed.dir.children, removed.name)
		removed.dir.changed = time.Now()
		n.links--
	}
	if added != nil {
		if old := added.dir.children[added.name]; old != nil {
			old.links--
		}
		added.dir.children[added.name] = n
		added.dir.changed = time.Now()
		n.name = added.name
		n.links++
	}
	d.names.changes = append(d.names.changes, &nameChange{d.clock, removed, added, n})
}

// Creates a file or a directory.
func (d *disk) create(in *fuse.InHeader, name string, mode uint32, out *fuse.EntryOut) (*node, fuse.Status) {
	dir := d.nodes[in.NodeId]
	if dir.children[name] != nil {
		return nil, fuse.Status(syscall.EEXIST)
	}
	n := d.add(mode, nil)
	n.links = 0
	d.rename(nil, &slot{dir, name}, n)
	d.entry(n, out)
	return n, fuse.OK
}

func (d *disk) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	_, status := d.create(&in.InHeader, name, in.Mode&0o7777|syscall.S_IFDIR, out)
	return status
}

func (d *disk) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	n, status := d.create(&in.InHeader, name, in.Mode&0o7777|syscall.S_IFREG, &out.EntryOut)
	if status.Ok() {
		d.open(n, in.Flags, &out.OpenOut)
	}
	return status
}

func (d *disk) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	dir := d.nodes[in.NodeId]
	n := dir.children[name]
	if n == nil {
		return fuse.ENOENT
	}
	if len(n.children) > 0 {
		return fuse.Status(syscall.ENOTEMPTY)
	}
	d.rename(&slot{dir, name}, nil, n)
	return fuse.OK
}

func (d *disk) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return d.Unlink(cancel, in, name)
}

func (d *disk) Rename(_ <-chan struct{}, in *fuse.RenameIn, from string, to string) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	dir, target := d.nodes[in.NodeId], d.nodes[in.Newdir]
	n, old := dir.children[from], target.children[to]
	switch {
	case in.Flags != 0:
		return fuse.EINVAL
	case n == nil:
		return fuse.ENOENT
	case old == n:
		return fuse.OK
	case old != nil && len(old.children) > 0:
		return fuse.Status(syscall.ENOTEMPTY)
	}
	d.rename(&slot{dir, from}, &slot{target, to}, n)
	return fuse.OK
}

func (d *disk) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	dir, n := d.nodes[in.NodeId], d.nodes[in.Oldnodeid]
	if dir.children[name] != nil {
		return fuse.Status(syscall.EEXIST)
	}
	d.rename(nil, &slot{dir, name}, n)
	d.entry(n, out)
	return fuse.OK
}

func (d *disk) open(n *node, flags uint32, out *fuse.OpenOut) {
	out.Fh = d.next
	out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	d.handles[out.Fh] = &handle{node: n, isDurable: flags&syscall.O_DSYNC != 0, written: map[int64]bool{}}
	d.next++
}

func (d *disk) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !d.begin() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	d.open(d.nodes[in.NodeId], in.Flags, out)
	return fuse.OK
}

func (d *disk) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	d.lock.Lock()
	defer d.lock.Unlock()
	delete(d.handles, in.Fh)
}

func (d *disk) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.OK }

func (d *disk) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	if !d.begin() {
		return nil, fuse.EIO
	}
	defer d.lock.Unlock()
	n := d.nodes[in.NodeId]
	if in.Offset >= uint64(len(n.content.now)) {
		return fuse.ReadResultData(nil), fuse.OK
	}
	return fuse.ReadResultData(buffer[:copy(buffer, n.content.now[in.Offset:])]), fuse.OK
}

func (d *disk) Write(_ <-chan struct{}, in *fuse.WriteIn, bytes []byte) (uint32, fuse.Status) {
	d.writes.wait(len(bytes))
	if !d.beginChange() {
		return 0, fuse.EIO
	}
	defer d.lock.Unlock()
	n := d.nodes[in.NodeId]
	n.content.write(d.clock, bytes, int64(in.Offset))
	n.changed = time.Now()
	if h := d.handles[in.Fh]; h != nil && h.isDurable {
		for number := int64(in.Offset) / pageBytes; number*pageBytes < int64(in.Offset)+int64(len(bytes)); number++ {
			h.written[number] = true
		}
	}
	return uint32(len(bytes)), fuse.OK
}

// Makes everything written before the call durable. The power may fail while the sync is in progress.
func (d *disk) sync(n *node, finish func(until int64)) fuse.Status {
	if !d.beginChange() {
		return fuse.EIO
	}
	until, isIgnored := d.clock, d.ignored != nil && d.ignored.MatchString(n.name)
	d.lock.Unlock()
	time.Sleep(d.syncDelay + time.Duration(rand.Int64N(int64(time.Millisecond)+1)))
	if !d.begin() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	if !isIgnored {
		finish(until)
	}
	return fuse.OK
}

func (d *disk) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	d.lock.Lock()
	n, h := d.nodes[in.NodeId], d.handles[in.Fh]
	shouldSync := func(int64) bool { return true }
	if h != nil && h.isDurable {
		written := h.written
		h.written = map[int64]bool{}
		shouldSync = func(number int64) bool { return written[number] }
	}
	d.lock.Unlock()
	return d.sync(n, func(until int64) { n.content.sync(until, shouldSync) })
}

func (d *disk) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return d.Open(nil, in, out)
}

func (d *disk) ReleaseDir(in *fuse.ReleaseIn) { d.Release(nil, in) }

func (d *disk) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	d.lock.Lock()
	n := d.nodes[in.NodeId]
	d.lock.Unlock()
	return d.sync(n, func(until int64) { d.names.sync(n, until) })
}

func (d *disk) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if !d.begin() {
		return fuse.EIO
	}
	defer d.lock.Unlock()
	h := d.handles[in.Fh]
	if in.Offset == 0 {
		h.entries = nil
		for name, child := range h.node.children {
			entry := fuse.DirEntry{Name: name, Mode: child.mode, Ino: child.id, Off: uint64(len(h.entries) + 1)}
			h.entries = append(h.entries, entry)
		}
	}
	for i := in.Offset; i < uint64(len(h.entries)) && out.AddDirEntry(h.entries[i]); i++ {
	}
	return fuse.OK
}

func (d *disk) Access(<-chan struct{}, *fuse.AccessIn) fuse.Status { return fuse.OK }

func (d *disk) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	const blocks = 1 << 22 // 16 GiB
	out.Bsize, out.Frsize, out.NameLen = pageBytes, pageBytes, 255
	out.Blocks, out.Bfree, out.Bavail = blocks, blocks, blocks
	out.Files, out.Ffree = blocks, blocks
	return fuse.OK
}
