package journal_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// sealBytes is the size of the empty block that says that all before it was synced.
const sealBytes = 28

// sample returns a closed journal of three segments, and its counter.
func sample(t *testing.T) (files map[string][]byte, n uint64) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c := started(t, disk, journal.Always)
		for range 13 {
			c.increment()
			pause(time.Millisecond)
		}
		if err := c.close(); err != nil {
			t.Fatal(err)
		}
		files, n = disk.Files(), c.n
	})
	if len(files) != 4 {
		t.Fatalf("the journal has %d files", len(files))
	}
	return files, n
}

func diskWith(files map[string][]byte) *faultfs.Disk {
	disk := faultfs.New(1)
	disk.SetFiles(files)
	return disk
}

func TestFlippedBitIsDamage(t *testing.T) {
	files, all := sample(t)
	disk := faultfs.New(1)
	for name, data := range files {
		for at := range data {
			disk.SetFiles(files)
			disk.FlipBit(name, at)
			n, _, err := stored(t, disk)
			if inSeal := name == segmentName(3) && at >= len(data)-sealBytes; inSeal && (err != nil || n != all) || !inSeal && !errors.Is(err, journal.ErrDamaged) {
				t.Fatalf("with a flipped bit at %d of %s, loaded %d of %d increments: %v", at, name, n, all, err)
			}
		}
	}
}

// An idle journal says that its last records were synced, even if it is never closed.
func TestDamageInLastRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c := started(t, disk, journal.Always)
		c.increment()
		pause(time.Second)
		files := disk.Files()
		disk = diskWith(files)
		disk.FlipBit(segmentName(1), len(files[segmentName(1)])-sealBytes-1)
		if _, _, err := stored(t, disk); !errors.Is(err, journal.ErrDamaged) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestMissingAndShortFiles(t *testing.T) {
	files, all := sample(t)
	for name, data := range files {
		for size := -1; size < len(data); size++ {
			changed := maps.Clone(files)
			if delete(changed, name); size >= 0 {
				changed[name] = data[:size]
			}
			n, torn, err := stored(t, diskWith(changed))
			ok := errors.Is(err, journal.ErrDamaged)
			if name == segmentName(3) && size >= 0 { // nothing says how long it was
				ok = err == nil && n <= all && torn <= int64(size)
			}
			if !ok {
				t.Fatalf("with %d bytes of %s, loaded %d of %d increments, and %d bytes are torn: %v", size, name, n, all, torn, err)
			}
		}
	}
}

func TestTornEnd(t *testing.T) {
	files, all := sample(t)
	last := segmentName(3)
	for _, end := range [][]byte{make([]byte, 5000), []byte("RCJB"), files[segmentName(2)], files[last]} {
		changed := maps.Clone(files)
		changed[last] = append(bytes.Clone(files[last]), end...)
		if n, torn, err := stored(t, diskWith(changed)); n != all || torn != int64(len(bytes.TrimRight(end, "\x00"))) || err != nil {
			t.Errorf("with an end of %d bytes, loaded %d of %d increments, and %d bytes are torn: %v", len(end), n, all, torn, err)
		}
	}
}

func withChecksum(text string) []byte {
	return fmt.Appendf([]byte(text), "crc32c %08x\n", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

func TestMalformedManifest(t *testing.T) {
	for _, text := range []string{"", "ringcache journal 0\n{}\n", "ringcache journal 1\n{\n", `ringcache journal 1` + "\n" + `{"node":"node"}`} {
		if _, _, err := stored(t, diskWith(map[string][]byte{manifest: withChecksum(text)})); !errors.Is(err, journal.ErrDamaged) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// Neither the manifest nor a block's header can make the reader allocate more than the file has.
func TestLengthBeyondFile(t *testing.T) {
	block := binary.LittleEndian.AppendUint64([]byte("RCJB"), 1<<60)
	block = append(block, make([]byte, 12)...)
	block = binary.LittleEndian.AppendUint32(block, crc32.Checksum(block, crc32.MakeTable(crc32.Castagnoli)))
	for _, size := range []int64{1 << 61, -1} {
		text := fmt.Sprintf("ringcache journal 1\n"+`{"node":"node","segments":[{"number":1,"bytes":%d},{"number":2}]}`, size)
		files := map[string][]byte{manifest: withChecksum(text), segmentName(1): block, segmentName(2): nil}
		if _, _, err := stored(t, diskWith(files)); !errors.Is(err, journal.ErrDamaged) {
			t.Errorf("with a segment of %d bytes: %v", size, err)
		}
	}
}

func TestNewerFormatIsRefused(t *testing.T) {
	files, _ := sample(t)
	files[manifest] = withChecksum(fmt.Sprintf("ringcache journal %d\nanything\n", journal.Version+1))
	disk := diskWith(files)
	_, err := journal.Open(options(disk))
	if !errors.Is(err, journal.ErrNewerFormat) || !strings.Contains(err.Error(), fmt.Sprint("version ", journal.Version+1)) {
		t.Errorf("the error is %v", err)
	}
	if !maps.EqualFunc(disk.Files(), files, bytes.Equal) {
		t.Error("the files have changed")
	}
}

// FuzzReplay reads a manifest and two segments. The manifest gets a valid checksum, or no mutation would pass it.
func FuzzReplay(f *testing.F) {
	var seed [3][]byte
	for i, name := range []string{manifest, segmentName(1), segmentName(2)} {
		var err error
		if seed[i], err = os.ReadFile("testdata/short/" + name); err != nil {
			f.Fatal(err)
		}
	}
	f.Add(string(seed[0][:bytes.LastIndex(seed[0], []byte("crc32c"))]), seed[1], seed[2])
	f.Fuzz(func(t *testing.T, text string, first, second []byte) {
		disk := diskWith(map[string][]byte{manifest: withChecksum(text), segmentName(1): first, segmentName(2): second})
		if _, err := journal.Salvage(disk.Mount(), func([]byte) error { return nil }); err != nil && !errors.Is(err, journal.ErrNewerFormat) {
			t.Fatal(err)
		}
		j, err := journal.Open(options(disk))
		if err != nil {
			if !errors.Is(err, journal.ErrNewerFormat) {
				t.Fatal(err)
			}
			return
		}
		defer j.Close(t.Context())
		passed := 0
		_, err = j.Replay(func(records []byte, _ int64) error { passed += len(records); return nil })
		if err != nil && !errors.Is(err, journal.ErrDamaged) || passed > 0 && int64(passed) > j.Stored().Bytes {
			t.Fatalf("passed %d bytes of %+v: %v", passed, j.Stored(), err)
		}
	})
}
