package control

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// sampleStore returns a Raft store with a branch page, overflow pages and an inline bucket.
func sampleStore(tb testing.TB) []byte {
	dir := testenv.FastDir(tb)
	store, err := openStore(dir)
	if err != nil {
		tb.Fatal(err)
	}
	var entries []*raft.Log
	for i := range uint64(8) {
		entries = append(entries, &raft.Log{Index: 1 + i, Term: 1, Data: bytes.Repeat([]byte{'x'}, int(400*i))})
	}
	err = errors.Join(store.SetUint64(termKey, 1), store.StoreLogs(entries), store.Close(), checkStore(dir))
	content, readErr := os.ReadFile(filepath.Join(dir, raftFile))
	if err := errors.Join(err, readErr); err != nil {
		tb.Fatal(err)
	}
	return content
}

// storeRefused reports whether a store counts as damaged. Any other must open.
func storeRefused(t *testing.T, dir string, content []byte) bool {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, raftFile), content, 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, err := hasRaftState(dir)
	if err != nil && !errors.Is(err, ErrDirState) {
		t.Fatal(err)
	}
	return err != nil
}

func TestDamagedRaftStore(t *testing.T) {
	t.Parallel()
	whole, dir, page := sampleStore(t), testenv.FastDir(t), os.Getpagesize()
	for name, content := range map[string][]byte{
		"zeroed pages": append(bytes.Clone(whole[:2*page]), make([]byte, len(whole))...),
		"all zeros":    make([]byte, len(whole)),
		"truncated":    whole[:3*page],
		"one page":     whole[:page],
	} {
		if !storeRefused(t, dir, content) {
			t.Errorf("%s: accepted", name)
		}
	}
	for at := range len(bytes.TrimRight(whole, "\x00")) {
		if at%page < 3*boltHeaderBytes {
			whole[at] ^= 1
			storeRefused(t, dir, whole)
			whole[at] ^= 1
		}
	}
}

func FuzzRaftStore(f *testing.F) {
	whole, dir := sampleStore(f), testenv.FastDir(f)
	f.Add(uint8(4), uint8(8), []byte{1, 0, 0xff})
	f.Fuzz(func(t *testing.T, page, offset uint8, damage []byte) {
		content := bytes.Clone(whole)
		copy(content[(int(page)*os.Getpagesize()+int(offset))%len(content):], damage)
		storeRefused(t, dir, content)
	})
}
