package main

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Loads a directory into a node as fully durable. `known` maps inodes to nodes, to preserve hard links.
func (d *disk) load(n *node, path string, known map[uint64]*node) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, found := range entries {
		info, err := found.Info()
		if err != nil {
			return err
		}
		inside := filepath.Join(path, found.Name())
		var child *node
		if found.IsDir() {
			child = d.add(uint32(info.Mode().Perm())|syscall.S_IFDIR, nil)
			err = d.load(child, inside, known)
		} else if child = known[info.Sys().(*syscall.Stat_t).Ino]; child != nil {
			child.links++
		} else {
			var content []byte
			content, err = os.ReadFile(inside)
			child = d.add(uint32(info.Mode().Perm())|syscall.S_IFREG, content)
			known[info.Sys().(*syscall.Stat_t).Ino] = child
		}
		if err != nil {
			return err
		}
		child.name, child.changed = found.Name(), info.ModTime()
		n.children[child.name], n.durableChildren[child.name] = child, entry{0, child}
	}
	return nil
}

// What a power failure lost.
type loss struct {
	// Number of files with unsynced changes, and number of lost directory entry changes.
	files, names int
}

// Writes the data that survives a power failure to a new directory.
func (d *disk) leave(path string, seed uint64) (loss, error) {
	random := rand.New(rand.NewPCG(seed, 0))
	// ext4 and XFS persist directory changes in order. POSIX does not require that, and other file systems do not.
	lost := loss{names: d.names.afterLoss(random, random.IntN(2) == 0)}
	err := d.save(d.nodes[fuse.FUSE_ROOT_ID], path, random, &lost, map[*node]string{})
	return lost, err
}

func (d *disk) save(n *node, path string, random *rand.Rand, lost *loss, saved map[*node]string) error {
	if err := os.Mkdir(path, os.FileMode(n.mode&0o777)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(n.durableChildren)) {
		child := n.durableChildren[name].node
		if child == nil {
			continue
		}
		inside := filepath.Join(path, name)
		if child.content == nil {
			if err := d.save(child, inside, random, lost, saved); err != nil {
				return err
			}
			continue
		}
		if other, isSaved := saved[child]; isSaved {
			if err := os.Link(other, inside); err != nil {
				return err
			}
			continue
		}
		saved[child] = inside
		left, isLess := child.content.afterLoss(random)
		if isLess {
			lost.files++
		}
		if err := os.WriteFile(inside, left, os.FileMode(child.mode&0o777)); err != nil {
			return err
		}
		if err := os.Chtimes(inside, child.changed, child.changed); err != nil {
			return err
		}
	}
	return nil
}
