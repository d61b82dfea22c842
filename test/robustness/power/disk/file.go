package main

import "math/rand/v2"

const (
	pageBytes = 4096
	// The unit that a disk writes atomically.
	sectorBytes = 512
)

type page = [pageBytes]byte

// One version of a page. Nil bytes mean that the page was removed by truncation.
type version struct {
	at    int64
	bytes *page
}

type sizeChange struct {
	at   int64
	size int64
}

// A file's visible contents, plus its durable state: each page and the size as of their last sync, and every
// version since.
type file struct {
	now         []byte
	kept        map[int64]*page
	durableSize int64
	versions    map[int64][]version
	sizes       []sizeChange
}

func newFile(content []byte) *file {
	f := &file{now: content, durableSize: int64(len(content)), kept: map[int64]*page{}, versions: map[int64][]version{}}
	for number := int64(0); number*pageBytes < f.durableSize; number++ {
		f.kept[number] = f.page(number)
	}
	return f
}

// Returns a copy of the page's current contents.
func (f *file) page(number int64) *page {
	bytes := new(page)
	if start := number * pageBytes; start < int64(len(f.now)) {
		copy(bytes[:], f.now[start:])
	}
	return bytes
}

func (f *file) write(at int64, bytes []byte, offset int64) {
	end := offset + int64(len(bytes))
	if end > int64(len(f.now)) {
		f.now = append(f.now, make([]byte, end-int64(len(f.now)))...)
		f.sizes = append(f.sizes, sizeChange{at, end})
	}
	copy(f.now[offset:], bytes)
	for number := offset / pageBytes; number*pageBytes < end; number++ {
		f.versions[number] = append(f.versions[number], version{at, f.page(number)})
	}
}

func (f *file) truncate(at int64, size int64) {
	old := int64(len(f.now))
	if size == old {
		return
	}
	f.sizes = append(f.sizes, sizeChange{at, size})
	if size > old {
		f.now = append(f.now, make([]byte, size-old)...)
		return
	}
	clear(f.now[size:])
	f.now = f.now[:size]
	first := (size + pageBytes - 1) / pageBytes
	if size%pageBytes != 0 {
		f.versions[size/pageBytes] = append(f.versions[size/pageBytes], version{at, f.page(size / pageBytes)})
	}
	for number := first; number*pageBytes < old; number++ {
		if f.kept[number] != nil || len(f.versions[number]) > 0 {
			f.versions[number] = append(f.versions[number], version{at, nil})
		}
	}
}

// Makes the state at logical time `until` durable: the size, and the pages selected by `shouldSync`. The removal
// of a page by truncation becomes durable together with the size.
func (f *file) sync(until int64, shouldSync func(number int64) bool) {
	for len(f.sizes) > 0 && f.sizes[0].at <= until {
		f.durableSize = f.sizes[0].size
		f.sizes = f.sizes[1:]
	}
	for number, versions := range f.versions {
		done := 0
		for i, v := range versions {
			if v.at <= until && (v.bytes == nil || shouldSync(number)) {
				done = i + 1
			}
		}
		if done == 0 {
			continue
		}
		if last := versions[done-1].bytes; last == nil {
			delete(f.kept, number)
		} else {
			f.kept[number] = last
		}
		if done == len(versions) {
			delete(f.versions, number)
		} else {
			f.versions[number] = versions[done:]
		}
	}
}

// Returns the contents that survive a power failure, and whether the file had unsynced changes.
func (f *file) afterLoss(random *rand.Rand) (left []byte, lost bool) {
	if len(f.versions) == 0 && len(f.sizes) == 0 {
		return f.now, false
	}
	// All writes up to `until` survive. Each later page write survives with probability `chance`.
	until, chance := f.lossPoint(random)
	size, sizeUntil := f.durableSize, int64(0)
	for _, change := range f.sizes {
		if change.at > until && random.Float64() >= chance {
			break // sizes reach the disk in their order
		}
		size, sizeUntil = change.size, change.at
	}
	left = make([]byte, size)
	put := func(number int64, bytes *page, from, to int64) {
		if start := number*pageBytes + from; bytes != nil && start < size {
			copy(left[start:min(size, number*pageBytes+to)], bytes[from:to])
		}
	}
	for number, bytes := range f.kept {
		if f.versions[number] == nil {
			put(number, bytes, 0, pageBytes)
		}
	}
	for number := int64(0); number*pageBytes < size; number++ {
		versions := f.versions[number]
		if versions == nil {
			continue
		}
		candidates := []*page{f.kept[number]}
		first := 0 // the oldest version that may survive
		for _, v := range versions {
			if v.bytes == nil {
				if v.at > sizeUntil {
					break // later writes went to blocks that are not durably part of the file
				}
				candidates = []*page{nil}
				first = 0
				continue
			}
			candidates = append(candidates, v.bytes)
			if v.at <= until {
				first = len(candidates) - 1
			}
		}
		pick := func() *page {
			chosen := first
			for i := first + 1; i < len(candidates); i++ {
				if random.Float64() < chance {
					chosen = i
				}
			}
			return candidates[chosen]
		}
		if random.IntN(2) == 0 {
			put(number, pick(), 0, pageBytes)
			continue
		}
		for from := int64(0); from < pageBytes; from += sectorBytes {
			put(number, pick(), from, from+sectorBytes)
		}
	}
	return left, true
}

func (f *file) lossPoint(random *rand.Rand) (until int64, chance float64) {
	first, last := int64(1<<62), int64(0)
	for _, change := range f.sizes {
		first, last = min(first, change.at), max(last, change.at)
	}
	for _, versions := range f.versions {
		first, last = min(first, versions[0].at), max(last, versions[len(versions)-1].at)
	}
	switch random.IntN(5) {
	case 0: // only synced data
		return 0, 0
	case 1: // everything
		return last, 1
	case 2: // everything up to a random point in time
		return first + random.Int64N(last-first+1) - 1, 0
	case 3: // the same, and some of the rest
		return first + random.Int64N(last-first+1) - 1, random.Float64()
	default:
		return 0, random.Float64()
	}
}
