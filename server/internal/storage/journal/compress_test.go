package journal_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

func hasVersion(disk *faultfs.Disk, version int) bool {
	return bytes.HasPrefix(disk.Files()[manifest], fmt.Appendf(nil, "ringcache journal %d\n", version))
}

func TestVersionFollowsCompressedBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c := started(t, disk, journal.Always)
		for _, step := range []struct {
			name              string
			compress, compact bool
			version           int
		}{
			{"plain", false, false, 1},
			{"compressed", true, false, 2},
			{"compacted with compression", true, true, 2},
			{"plain after compressed blocks", false, false, 2},
			{"compacted without compression", false, true, 1},
		} {
			if c.SetCompression(step.compress); step.compact {
				if err := c.snapshot(c.increment); err != nil {
					t.Fatal(err)
				}
			}
			c.increment()
			pause(time.Second)
			if n, _, err := stored(t, diskWith(disk.Files())); n != c.n || err != nil || !hasVersion(disk, step.version) {
				t.Errorf("%s: loaded %d of %d increments: %v; %s", step.name, n, c.n, err, disk.Files()[manifest])
			}
		}
	})
}

// No power cut may leave a compressed block under a manifest that an older release accepts.
func TestPowerCutAtFirstCompressedBlock(t *testing.T) {
	for cut := range 12 {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.New(uint64(cut))
			c := started(t, disk, journal.Always)
			c.SetCompression(true)
			disk.PowerCutAt(1 + cut)
			c.increment()
			acked := c.Sync(t.Context())
			n, _, err := stored(t, disk)
			if err != nil || acked && n == 0 || n == 1 && !hasVersion(disk, 2) {
				t.Errorf("after a cut at operation %d, loaded %d increments: %v; %s", 1+cut, n, err, disk.Files()[manifest])
			}
		})
	}
}

// salvageCompressed returns the records of a journal whose only block is compressed, and has that data.
func salvageCompressed(t *testing.T, data []byte) (records []byte, damage error) {
	table := crc32.MakeTable(crc32.Castagnoli)
	block := binary.LittleEndian.AppendUint64([]byte("RCJB"), 1<<63|uint64(len(data)))
	block = binary.LittleEndian.AppendUint32(append(block, make([]byte, 8)...), crc32.Checksum(data, table))
	block = append(binary.LittleEndian.AppendUint32(block, crc32.Checksum(block, table)), data...)
	text := fmt.Sprintf("ringcache journal 2\n"+`{"node":"node","segments":[{"number":1,"bytes":%d,"compressed":true}]}`, len(block))
	disk := diskWith(map[string][]byte{manifest: withChecksum(text), segmentName(1): block})
	damage, err := journal.Salvage(disk.Mount(), func(p []byte) error { records = append(records, p...); return nil })
	if err != nil {
		t.Fatal(err)
	}
	return records, damage
}

// lz4Block has 3 literals, a match of 9 bytes, and 5 more literals.
const lz4Block = "\x35abc\x03\x00\x50vwxyz"

func TestCompressedBlockFormat(t *testing.T) {
	if records, damage := salvageCompressed(t, []byte("\x11\x00\x00\x00"+lz4Block)); string(records) != "abcabcabcabcvwxyz" || damage != nil {
		t.Errorf("read %q: %v", records, damage)
	}
	for _, data := range []string{"", "\x10\x00\x00\x00" + lz4Block, "\x12\x00\x00\x00" + lz4Block, "\xff\xff\xff\xff" + lz4Block} {
		if records, damage := salvageCompressed(t, []byte(data)); len(records) > 0 || !errors.Is(damage, journal.ErrDamaged) {
			t.Errorf("%q yields %q: %v", data, records, damage)
		}
	}
}

// FuzzCompressedBlock gets valid checksums, or no mutation would reach the decoder.
func FuzzCompressedBlock(f *testing.F) {
	f.Add([]byte("\x11\x00\x00\x00" + lz4Block))
	f.Fuzz(func(t *testing.T, data []byte) {
		records, damage := salvageCompressed(t, data)
		want := 0
		if damage == nil {
			want = int(binary.LittleEndian.Uint32(data))
		}
		if len(records) != want || want > 2<<20 {
			t.Fatalf("read %d bytes, not %d: %v", len(records), want, damage)
		}
	})
}
