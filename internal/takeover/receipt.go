package takeover

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/durable"
)

const (
	// receiptName is the file that identifies the last RDB file that a save has written in its directory.
	receiptName = "saved.json"
	// pendingReceiptName has the next receipt from before that RDB file gets its name. If a kill made the node's own
	// file look new, it would displace the journal.
	pendingReceiptName = receiptName + ".tmp"
	maxReceiptBytes    = 128
)

// receiptOf identifies an RDB file by its size and its checksum.
func receiptOf(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // opening a named pipe would block
		return nil, cmp.Or(err, fs.ErrInvalid)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var checksum [8]byte
	_, err = f.ReadAt(checksum[:], info.Size()-int64(len(checksum)))
	return fmt.Appendf(nil, `{"bytes":%d,"checksum":"%x"}`, info.Size(), checksum), err
}

// readReceipt returns nil if there is none.
func readReceipt(dir, name string) []byte {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, maxReceiptBytes))
	return text
}

func hasReceipt(path, name string) bool {
	want, err := receiptOf(path)
	return err == nil && bytes.Equal(want, readReceipt(filepath.Dir(path), name))
}

// IsLastSave reports whether a file is the last one that a save has written in its directory. Any other has been put
// there by Redis or an operator, even if it is a copy of an earlier save.
func IsLastSave(path string) bool {
	return hasReceipt(path, receiptName) || hasReceipt(path, pendingReceiptName)
}

// CommitSave calls rename, which must move the complete file partial to path. At any moment of a crash, IsLastSave
// recognizes the file at path, if a save has written it.
func CommitSave(partial, path string, rename func() error) error {
	dir := filepath.Dir(path)
	pending, final := filepath.Join(dir, pendingReceiptName), filepath.Join(dir, receiptName)
	receipt, err := receiptOf(partial)
	if err == nil && hasReceipt(path, pendingReceiptName) { // the last save was interrupted
		err = os.Rename(pending, final)
	}
	if err == nil {
		err = cmp.Or(durable.WriteFile(pending, receipt), durable.SyncDir(dir))
	}
	if err == nil {
		err = rename()
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return err
	}
	return durable.Rename(pending, final)
}

// forgetLastSave makes the last saved file count as new, should it return.
func forgetLastSave(dir string) error {
	for _, name := range []string{receiptName, pendingReceiptName} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
