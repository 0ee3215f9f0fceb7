package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/replay"
)

// Opcodes of an RDB file.
const (
	opAux      = 0xfa
	opExpireMs = 0xfc
	opSelectDB = 0xfe
	opEOF      = 0xff
)

// footerBytes is the size of the version and the checksum that end a DUMP payload.
const footerBytes = 10

// headerBytes is the size of the word REDIS and the version, and checksumBytes that of a file's end.
const headerBytes, checksumBytes = 9, 8

// convert replays the spool into the body of the RDB file.
func (b *Backup) convert(ctx context.Context, point *pointInTime, r *Result) (err error) {
	b.converting.Store(true)
	b.body.addAux("ctime", strconv.FormatInt(r.Time.Unix(), 10))
	if r.Functions, err = b.body.addFunctions(point.functions); err != nil {
		return fmt.Errorf("read the functions: %w", err)
	}
	scratch := replay.New()
	scratch.SpoolDir, scratch.MaxMemory = b.SpoolDir, b.ScratchBytes
	defer scratch.Close()
	for partition := range partitions {
		if err := b.spool.replay(ctx, partition, point.marks, scratch); err != nil {
			return fmt.Errorf("replay the spool: %w", err)
		}
		if err := scratch.Dump(point.now, func(key replay.Key) error { return b.addKey(key, r) }); err != nil {
			return err
		}
		b.replayed.Add(1)
	}
	r.RDBVersion = int(b.body.version)
	return b.body.common.file.Flush()
}

// addKey adds a key to the body, and counts it in r.
func (b *Backup) addKey(key replay.Key, r *Result) error {
	if r.Keys++; key.ExpireAt != 0 {
		r.WithTTL++
	}
	return b.body.addKey(key)
}

// redis88Version is the RDB version that no server before Redis 8.8 reads.
const redis88Version = 14

// rdbBody collects the records of an RDB file. They are spooled, because the file starts with its version, which
// depends on all of them.
type rdbBody struct {
	version uint16
	common  section
	// The version also selects one of these, which have the keys with a replay.Key.Redis88.
	before88, since88 section
}

// section is a run of records.
type section struct {
	file *tempFile
	keyEncoder
}

func (s *section) add(key replay.Key, value []byte) error { return s.write(s.file.Writer, key, value) }

// keyEncoder writes the records of successive keys.
type keyEncoder struct {
	keys    int64
	db      int // of the last key
	scratch []byte
}

func (b *rdbBody) sections() []*section { return []*section{&b.common, &b.before88, &b.since88} }

func newRDBBody(dir tempDir) (b *rdbBody, err error) {
	b = &rdbBody{version: rdb.Version}
	for _, s := range b.sections() {
		if s.file, err = newTempFile(dir); err != nil {
			b.close()
			return nil, err
		}
	}
	return b, nil
}

func (b *rdbBody) close() {
	for _, s := range b.sections() {
		if s.file != nil {
			s.file.close()
		}
	}
}

func (b *rdbBody) addAux(name, value string) {
	_, _ = b.common.file.Write(auxRecord(name, value)) // Flush returns the error
}

func auxRecord(name, value string) []byte {
	return rdb.AppendString(rdb.AppendString([]byte{opAux}, []byte(name)), []byte(value))
}

// addFunctions adds the libraries in a reply of FUNCTION DUMP, whose records are those of a file.
func (b *rdbBody) addFunctions(payload []byte) (libraries int64, err error) {
	r, err := rdb.Open(payload, math.MaxInt32)
	for ; err == nil && r.Remaining() > 0; libraries++ {
		var t rdb.Type
		if t, err = r.Type(); err == nil && t != rdb.TypeFunction {
			err = rdb.ErrFormat
		} else if err == nil {
			_, err = r.String(nil)
		}
	}
	if err == nil {
		_, err = b.common.file.Write(payload[:len(payload)-footerBytes])
	}
	return libraries, err
}

func (b *rdbBody) addKey(key replay.Key) error {
	b.version = max(b.version, rdb.Type(key.Value[0]).FooterVersion())
	if key.NeedsRedis88 {
		b.version = max(b.version, redis88Version)
	}
	if key.Redis88 != nil {
		return cmp.Or(b.before88.add(key, key.Value), b.since88.add(key, key.Redis88))
	}
	return b.common.add(key, key.Value)
}

func (s *keyEncoder) write(w *bufio.Writer, key replay.Key, value []byte) error {
	p := s.scratch[:0]
	if s.keys++; s.keys == 1 || key.DB != s.db {
		p, s.db = rdb.AppendLength(append(p, opSelectDB), uint64(key.DB)), key.DB
	}
	if key.ExpireAt != 0 {
		p = rdb.AppendMillis(append(p, opExpireMs), key.ExpireAt)
	}
	s.scratch = rdb.AppendString(append(p, value[0]), key.Name)
	_, _ = w.Write(s.scratch) // the next write returns its error
	_, err := w.Write(value[1:])
	return err
}

// last returns the records that follow the common ones.
func (b *rdbBody) last() *tempFile {
	if b.version >= redis88Version {
		return b.since88.file
	}
	return b.before88.file
}

func (b *rdbBody) size() int64 {
	return headerBytes + b.common.file.size() + b.last().size() + 1 + checksumBytes // 1 is opEOF
}

// writeFile writes the header, the records and the checksum.
func (b *rdbBody) writeFile(w io.Writer) (int64, error) {
	last := b.last()
	common, err := b.common.file.rewind()
	rest, restErr := last.rewind()
	if err = cmp.Or(err, restErr); err != nil {
		return 0, err
	}
	out := &checksumWriter{w: w}
	header := strings.NewReader(headerOf(b.version))
	if _, err = io.Copy(out, io.MultiReader(header, common, rest, bytes.NewReader([]byte{opEOF}))); err == nil {
		_, err = out.Write(binary.LittleEndian.AppendUint64(nil, out.crc))
	}
	return out.written, err
}

func headerOf(version uint16) string {
	if rdb.IsValkey(version) {
		return fmt.Sprintf("VALKEY%03d", version)
	}
	return fmt.Sprintf("REDIS%04d", version)
}

type checksumWriter struct {
	w       io.Writer
	crc     uint64
	written int64
}

func (c *checksumWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.crc, c.written = rdb.Checksum(c.crc, p[:n]), c.written+int64(n)
	return n, err
}
