package takeover

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	// usualReceipt identifies the last dump.rdb that a save has written. Version 0.4.0 used it for a file of any name.
	usualReceipt = "saved.json"
	// pendingSuffix marks the next receipt, from before its RDB file gets its name. If a kill made the node's own file
	// look new, it would displace the journal.
	pendingSuffix   = ".tmp"
	maxReceiptBytes = 128
)

// receiptPath returns where the receipt of an RDB file is written. Each name has one, because a client may change
// dbfilename for a single save.
func receiptPath(rdbPath string) string {
	dir, name := filepath.Split(rdbPath)
	if name, _, _ = strings.Cut(name, supersededInfix); name == "dump.rdb" {
		return filepath.Join(dir, usualReceipt)
	}
	sum := sha256.Sum256([]byte(name))
	return filepath.Join(dir, fmt.Sprintf("saved-%x.json", sum[:8]))
}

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

// readReceipt returns "" if there is none.
func readReceipt(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, maxReceiptBytes))
	return string(text)
}

func hasReceipt(rdbPath, receipt string) bool {
	want, err := receiptOf(rdbPath)
	return err == nil && string(want) == readReceipt(receipt)
}

// IsLastSave reports whether a file is the last one that a save has written under its name. Any other has been put
// there by Redis or an operator, even if it is a copy of an earlier save.
func IsLastSave(path string) bool {
	receipt := receiptPath(path)
	if hasReceipt(path, receipt+pendingSuffix) {
		return true
	}
	if !exists(receipt) {
		receipt = filepath.Join(filepath.Dir(path), usualReceipt)
	}
	return hasReceipt(path, receipt)
}

// CommitSave calls rename, which must move the complete file partial to path. At any moment of a crash, IsLastSave
// recognizes the file at path, if a save has written it.
func CommitSave(partial, path string, rename func() error) error {
	dir := filepath.Dir(path)
	pending, final := receiptPath(path)+pendingSuffix, receiptPath(path)
	receipt, err := receiptOf(partial)
	if err == nil && hasReceipt(path, pending) { // the last save was interrupted
		err = os.Rename(pending, final)
	}
	if err == nil {
		err = cmp.Or(writeSynced(pending, receipt), syncDir(dir))
	}
	if err == nil {
		err = rename()
	}
	if err == nil {
		err = syncDir(dir)
	}
	if err != nil {
		return err
	}
	return cmp.Or(os.Rename(pending, final), syncDir(dir))
}

// forgetLastSave makes the file that was last saved at path count as new, should it return.
func forgetLastSave(path string) error {
	receipt := receiptPath(path)
	if err := os.Remove(receipt + pendingSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !exists(receipt) && !exists(filepath.Join(filepath.Dir(path), usualReceipt)) {
		return nil
	}
	return writeSynced(receipt, nil) // without any, that of version 0.4.0 would apply
}
