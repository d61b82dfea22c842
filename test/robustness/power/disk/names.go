package main

import "math/rand/v2"

type slot struct {
	dir  *node
	name string
}

// The durable target of a directory entry, and when it was set. A nil node means that the entry was removed.
type entry struct {
	at   int64
	node *node
}

// An atomic change to directory entries, such as a rename.
type nameChange struct {
	at      int64
	removed *slot
	added   *slot
	node    *node
}

func (change *nameChange) touches(dir *node) bool {
	return (change.removed != nil && change.removed.dir == dir) ||
		(change.added != nil && change.added.dir == dir)
}

// Makes the change durable, unless a later change to the same entry already is.
func (change *nameChange) keep() {
	set := func(s *slot, n *node) {
		if s != nil && s.dir.durableChildren[s.name].at < change.at {
			s.dir.durableChildren[s.name] = entry{change.at, n}
		}
	}
	set(change.removed, nil)
	set(change.added, change.node)
}

type names struct {
	changes []*nameChange
}

// Makes a directory's changes up to logical time `until` durable.
func (n *names) sync(dir *node, until int64) {
	rest := n.changes[:0:0]
	for _, change := range n.changes {
		if change.at <= until && change.touches(dir) {
			change.keep()
		} else {
			rest = append(rest, change)
		}
	}
	n.changes = rest
}

// Simulates a power failure: a random subset of the unsynced changes survives, or a prefix if `ordered` is set.
func (n *names) afterLoss(random *rand.Rand, ordered bool) (lost int) {
	chance := []float64{0, 1, random.Float64(), random.Float64()}[random.IntN(4)]
	kept := len(n.changes)
	if ordered {
		kept = random.IntN(len(n.changes) + 1)
	}
	for i, change := range n.changes {
		if (ordered && i < kept) || (!ordered && random.Float64() < chance) {
			change.keep()
		} else {
			lost++
		}
	}
	return lost
}
