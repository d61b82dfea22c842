// Reads etclite's WAL, from which the checkers take the order of the writes.
// This file must follow changes of the format that src/storage/wal/DESIGN.md describes.

package report

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"sort"

	"go.uber.org/zap"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	segmentMagic       = "etclwal\n"
	segmentHeaderBytes = 64
	frameHeaderBytes   = 32
)

// The offsets of fields in a frame header.
const (
	payloadBytesOffset = 12
	maskOffset         = 16
	payloadCRCOffset   = 24
)

const (
	entryKind     = 2
	hardStateKind = 3
	paddingKind   = 255
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type record struct {
	kind byte
	body []byte
}

// ReadWAL returns the latest hard state and the entries in a data directory of etclite or etcd.
func ReadWAL(lg *zap.Logger, dataDir string) (*raftpb.HardState, []*raftpb.Entry, error) {
	paths, err := filepath.Glob(filepath.Join(dataDir, "member", "wal", "*.wal"))
	if err != nil {
		return nil, nil, err
	}

	var state *raftpb.HardState
	var entries []*raftpb.Entry
	for _, path := range paths {
		segment, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, err
		}
		if !bytes.HasPrefix(segment, []byte(segmentMagic)) {
			return readEtcdWAL(lg, dataDir)
		}

		for _, r := range recordsOfSegment(segment) {
			switch r.kind {
			case hardStateKind:
				state = wal.MustUnmarshalState(r.body)
			case entryKind:
				entries = appendEntry(entries, wal.MustUnmarshalEntry(r.body))
			}
		}
	}
	return state, entries, nil
}

// appendEntry replaces an earlier entry with the same index, and all that follow it.
func appendEntry(entries []*raftpb.Entry, entry *raftpb.Entry) []*raftpb.Entry {
	kept := sort.Search(len(entries), func(i int) bool {
		return entries[i].GetIndex() >= entry.GetIndex()
	})
	return append(entries[:kept], entry)
}

// recordsOfSegment returns the records before the first incomplete frame. It unmasks the segment in place.
func recordsOfSegment(segment []byte) []record {
	var records []record
	frames := segment[segmentHeaderBytes:]
	for len(frames) > frameHeaderBytes {
		payloadBytes := int(binary.LittleEndian.Uint32(frames[payloadBytesOffset:]))
		end := frameHeaderBytes + payloadBytes
		if payloadBytes == 0 || end > len(frames) {
			break
		}

		payload := frames[frameHeaderBytes:end]
		for i := range payload {
			payload[i] ^= frames[maskOffset+i%4]
		}
		if crc32.Checksum(payload, castagnoli) != binary.LittleEndian.Uint32(frames[payloadCRCOffset:]) {
			break
		}

		records = append(records, recordsOfPayload(payload)...)
		frames = frames[end:]
	}
	return records
}

func recordsOfPayload(payload []byte) []record {
	var records []record
	for payload[0] != paddingKind {
		bodyBytes, varintBytes := binary.Uvarint(payload[1:])
		start := 1 + varintBytes
		end := start + int(bodyBytes)
		records = append(records, record{kind: payload[0], body: payload[start:end]})
		payload = payload[end:]
	}
	return records
}
