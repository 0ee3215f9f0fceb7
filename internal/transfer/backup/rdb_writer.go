package backup

import (
	"bufio"
	"encoding/binary"
	"io"

	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/replay"
)

// RDBWriter writes an RDB file whose version is known in advance, and so needs no spool. Errors are sticky.
type RDBWriter struct {
	sum     checksumWriter
	out     *bufio.Writer
	encoder keyEncoder
}

// NewRDBWriter begins a file of a version of Redis or Valkey.
func NewRDBWriter(to io.Writer, version uint16) *RDBWriter {
	w := &RDBWriter{sum: checksumWriter{w: to}}
	w.out = bufio.NewWriterSize(&w.sum, fileBufferBytes)
	_, _ = w.out.WriteString(headerOf(version))
	return w
}

// Aux adds a property of the file. Servers skip those that they do not know.
func (w *RDBWriter) Aux(name, value string) { _, _ = w.out.Write(auxRecord(name, value)) }

// Library adds the source of a function library.
func (w *RDBWriter) Library(source []byte) {
	_, _ = w.out.Write(rdb.AppendString(rdb.AppendType(nil, rdb.TypeFunction), source))
}

// Key adds a key. value is its RDB type and value, which must suit the file's version.
func (w *RDBWriter) Key(key replay.Key, value []byte) error {
	return w.encoder.write(w.out, key, value)
}

// Finish ends the file, and returns its size.
func (w *RDBWriter) Finish() (bytes int64, err error) {
	_ = w.out.WriteByte(opEOF)
	if err = w.out.Flush(); err == nil {
		_, err = w.sum.Write(binary.LittleEndian.AppendUint64(nil, w.sum.crc))
	}
	return w.sum.written, err
}
