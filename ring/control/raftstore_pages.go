package control

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"go.etcd.io/bbolt"
)

// bbolt checksums only its two meta pages. To open a file for writing, and in Tx.Check, it follows the pointers of the
// other pages on a goroutine of its own, where damage ends the process. So checkPages follows them first, with bounds
// checks. These are the layouts of its file format 2, with sizes in bytes, in the machine's byte order:
//
//	page            id 8, type 2, elements 2, overflow pages 4; then the elements
//	branch element  offset of the key 4, its length 4, child page 8
//	leaf element    flags 4, offset of the key 4, its length 4, length of the value that follows it 4
//	bucket value    root page 8, sequence 8; then a leaf page if the root is 0
const (
	boltHeaderBytes      = 16 // of each of the four
	boltBranch, boltLeaf = 1, 2
	boltBucketFlag       = 1
	boltMetaPages        = 2
	maxBoltDepth         = 32 // each level at least doubles the number of entries
)

// checkPages verifies the B+tree of a bbolt file. opt must be read-only. empty means that nothing was ever committed.
func checkPages(path string, opt *bbolt.Options) (empty bool, err error) {
	file, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return false, err
	}
	db, err := bbolt.Open(path, 0o600, opt)
	if err != nil {
		return false, err
	}
	defer db.Close()
	err = db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return errors.New("the file is truncated")
		}
		pageBytes := int64(db.Info().PageSize)
		c := pageChecker{file: file, pageBytes: pageBytes, seen: make([]bool, tx.Size()/pageBytes)}
		empty = tx.ID() < boltMetaPages
		return c.checkPage(uint64(tx.Cursor().Bucket().Root()), nil, nil, 0)
	})
	return empty, err
}

type pageChecker struct {
	file      io.ReaderAt
	pageBytes int64
	seen      []bool // by page
}

func malformedPage(id uint64) error { return fmt.Errorf("page %d is malformed", id) }

// checkPage verifies a page and all below it. Its keys must be at least low and, unless that is nil, less than high.
func (c *pageChecker) checkPage(id uint64, low, high []byte, depth int) error {
	var page []byte
	for next, last := id, id; next <= last; next++ {
		if next < boltMetaPages || next >= uint64(len(c.seen)) || c.seen[next] {
			return malformedPage(id)
		}
		c.seen[next], page = true, append(page, make([]byte, c.pageBytes)...)
		if _, err := c.file.ReadAt(page[int64(len(page))-c.pageBytes:], int64(next)*c.pageBytes); err != nil {
			return err
		}
		if binary.NativeEndian.Uint64(page) != id {
			return malformedPage(id)
		}
		last = id + uint64(binary.NativeEndian.Uint32(page[12:]))
	}
	return c.checkElements(id, page, low, high, depth)
}

// checkElements is checkPage for the content of page id, or for a bucket's page within it.
func (c *pageChecker) checkElements(id uint64, page, low, high []byte, depth int) error {
	elements, ok := parseBoltPage(page)
	if !ok || depth > maxBoltDepth {
		return malformedPage(id)
	}
	for i, e := range elements {
		next := high
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		var err error
		switch {
		case bytes.Compare(e.key, low) < 0, next != nil && bytes.Compare(e.key, next) >= 0:
			err = malformedPage(id)
		case e.branch:
			err = c.checkPage(e.child, e.key, next, depth+1)
		case e.bucket && e.child != 0:
			err = c.checkPage(e.child, nil, nil, depth+1)
		case e.bucket:
			err = c.checkElements(id, e.inline, nil, nil, maxBoltDepth) // nothing may be below it
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type boltElement struct {
	key            []byte
	branch, bucket bool
	child          uint64 // the page of a branch or a bucket
	inline         []byte // the page of a bucket without a child
}

func parseBoltPage(page []byte) (elements []boltElement, ok bool) {
	if len(page) < boltHeaderBytes {
		return nil, false
	}
	kind, count := binary.NativeEndian.Uint16(page[8:]), int(binary.NativeEndian.Uint16(page[10:]))
	known := kind == boltLeaf || kind == boltBranch && count > 0
	if !known || (1+count)*boltHeaderBytes > len(page) {
		return nil, false
	}
	elements = make([]boltElement, count)
	for i := range elements {
		e, p := &elements[i], page[(1+i)*boltHeaderBytes:]
		field := func(n int) uint64 { return uint64(binary.NativeEndian.Uint32(p[4*n:])) }
		at, keyBytes, valueBytes := field(1), field(2), field(3)
		if e.branch = kind == boltBranch; e.branch {
			at, keyBytes, valueBytes, e.child = field(0), field(1), 0, binary.NativeEndian.Uint64(p[8:])
		} else {
			e.bucket = field(0)&boltBucketFlag != 0
		}
		inBounds := keyBytes > 0 && at+keyBytes+valueBytes <= uint64(len(p))
		if !inBounds || e.bucket && valueBytes < boltHeaderBytes {
			return nil, false
		}
		if e.key = p[at:][:keyBytes]; e.bucket {
			value := p[at+keyBytes:][:valueBytes]
			e.child, e.inline = binary.NativeEndian.Uint64(value), value[boltHeaderBytes:]
		}
	}
	return elements, true
}
