package rdbfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/rdb"
)

// A file is a header, records, opEOF and a checksum. A record starts with one of these opcodes, or with an [rdb.Type].
const (
	opFlashLRU  = 107 // Redis Enterprise: an eviction hint for the next key
	opVendor    = 243 // Redis: module metadata of the next key. Valkey: slots that the node is importing.
	opSlotInfo  = 244
	opModuleAux = 247
	opIdle      = 248
	opFreq      = 249
	opAux       = 250
	opResizeDB  = 251
	opExpireMs  = 252
	opExpireSec = 253
	opSelectDB  = 254
	opEOF       = 255
)

const (
	headerSize      = 9 // "REDIS0014" or "VALKEY080"
	checksumVersion = 5 // the first version whose files end with a checksum

	// DefaultMaxPayload is the initial [Reader.MaxPayload], in bytes.
	DefaultMaxPayload = math.MaxInt32
)

// Reader reads the entries of one RDB file. Its memory use is that of the largest key and value so far,
// and of the file's hash templates.
type Reader struct {
	// MaxPayload is the size of the largest payload, in bytes. A larger value is yielded as [Unsupported].
	MaxPayload int64

	in        input
	version   uint16
	templates rdbconv.Templates
	converted int64 // bytes of all hashes that had a template
	db        int
	pending   attributes
	importing *slots.Set // nil unless the file is from a Valkey node that was importing slots
	err       error      // what Next returns from now on

	entry      Entry
	key, value []byte
	payload    payloadBuffer
}

// attributes are the records that precede a key and apply to it.
type attributes struct{ expireAt, idle, freq int64 }

var noAttributes = attributes{idle: -1, freq: -1}

// NewReader returns a reader of the file that starts at src's position. Nothing else may use src until Next has
// returned io.EOF; src is then positioned exactly after the file.
func NewReader(src *bufio.Reader) *Reader {
	return &Reader{MaxPayload: DefaultMaxPayload, in: input{src: src}, pending: noAttributes, key: []byte{}}
}

// Offset returns the number of bytes read.
func (r *Reader) Offset() int64 { return r.in.offset() }

// Version returns the file's RDB version, or 0 before the first call of Next.
func (r *Reader) Version() int { return int(r.version) }

func (r *Reader) valkey() bool { return rdb.IsValkey(r.version) }

// Next returns the next entry, or io.EOF once the checksum is verified. Any other error is an [*Error], and final.
func (r *Reader) Next() (*Entry, error) {
	e := &r.entry
	for r.err == nil {
		*e = Entry{Offset: r.Offset(), DB: r.db, Idle: -1, Freq: -1}
		found := false
		if r.version == 0 {
			r.readHeader()
		} else {
			found = r.readRecord(e)
		}
		if r.in.err != nil {
			err := &Error{Offset: r.Offset(), Err: r.in.err}
			if e.Kind != Aux {
				err.Key = e.Key
			}
			r.err = err
		} else if found {
			return e, nil
		}
	}
	return nil, r.err
}

// FreePayload invalidates the last entry, and drops the memory that later payloads would reuse.
func (r *Reader) FreePayload() {
	r.entry.Payload, r.payload = nil, payloadBuffer{spill: r.payload.spill}
}

// SpillTo makes large payloads go to b. The caller must reset b before each call of Next.
func (r *Reader) SpillTo(b *spill.Buffer) { r.payload.spill = b }

// CheckEnd returns an [*Error] if the input continues after Next has returned io.EOF.
func (r *Reader) CheckEnd() error {
	rest, err := r.in.src.Peek(1)
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
	case startsAOF(rest[0]):
		err = fmt.Errorf("%w: %s", ErrTrailing, adviceAOF)
	default:
		err = ErrTrailing
	}
	return &Error{Offset: r.Offset(), Err: err}
}

const adviceAOF = "this looks like an append-only file, which cannot be read from a pipe or with gzip; " +
	"import it as a plain file whose name ends in .aof"

// startsAOF reports whether b starts a command or an annotation.
func startsAOF(b byte) bool { return b == '*' || b == '#' }

func (r *Reader) readHeader() {
	header := string(r.in.take(headerSize))
	digits, valkey := strings.CutPrefix(header, "VALKEY")
	if rest, ok := strings.CutPrefix(header, "REDIS"); ok {
		digits = rest
	} else if !valkey {
		digits = ""
	}
	switch version, err := strconv.ParseUint(digits, 10, 16); {
	case startsAOF(header[0]):
		r.in.fail(fmt.Errorf("%w: %s", ErrNotRDB, adviceAOF))
	case err != nil:
		r.in.fail(fmt.Errorf("%w: it starts with %q", ErrNotRDB, header))
	case version == 0 || valkey != rdb.IsValkey(uint16(version)):
		r.in.fail(fmt.Errorf("%w %d: the header %q fits neither Redis nor Valkey", ErrVersion, version, header))
	default:
		r.version = uint16(version)
	}
}

// readRecord reads one record, and reports whether it has filled in e.
func (r *Reader) readRecord(e *Entry) (found bool) {
	in := &r.in
	op := rdb.Type(in.readByte())
	if err := rdb.CheckCode(r.version, op); err != nil {
		e.Key = r.keyOfUnknown(op)
		in.err = nil // the unknown code is the cause, also if no key follows
		in.unknown(r.version, err)
		return false
	}
	switch {
	case r.readState(op):
		return false
	case op == rdb.OpcodeNoEvict:
		e.Kind, e.Type = ModuleAux, "BLESS (protection from eviction)"
	case op == opAux:
		r.key, r.value = in.text(r.key), in.text(r.value)
		e.Kind, e.Key, e.Value = Aux, r.key, r.value
	case op == rdb.TypeFunction:
		r.value = in.text(r.value)
		e.Kind, e.Value = Function, r.value
	case op == rdb.TypeFunctionPreGA:
		name, engine := in.text(nil), in.text(nil)
		if hasDescription := in.length(); hasDescription != 0 {
			in.skipString()
		}
		e.Kind, e.Value = Function, fmt.Appendf(nil, "#!%s name=%s\n%s", engine, name, in.text(nil))
	case op == opModuleAux:
		e.Kind, e.Type = ModuleAux, moduleName(in)
		skipModuleData(in)
	case op == opVendor && r.valkey():
		r.readSlotImport()
		return false
	case op == opVendor:
		e.Kind, e.Type = ModuleAux, skipKeyMetadata(in)
	default:
		r.readKey(e, op)
	}
	return true
}

// keyOfUnknown returns the key after an unknown code, or nil if that is not a type. Servers number their types upwards
// from 0, and their opcodes downwards from 255.
func (r *Reader) keyOfUnknown(code rdb.Type) []byte {
	const lastType = 63
	if code > lastType {
		return nil
	}
	if r.key = r.in.text(r.key); r.in.err != nil {
		return nil
	}
	return r.key
}

// readState reads a record that only changes the reader's state. It returns false if op starts another kind.
func (r *Reader) readState(op rdb.Type) bool {
	switch in := &r.in; op {
	case opExpireMs:
		r.setExpiry(int64(binary.LittleEndian.Uint64(in.take(8))))
	case opExpireSec:
		r.setExpiry(int64(int32(binary.LittleEndian.Uint32(in.take(4)))) * 1000)
	case opIdle:
		r.pending.idle = int64(min(in.length(), math.MaxInt64))
	case opFreq:
		r.pending.freq = int64(in.readByte())
	case opSelectDB:
		db := in.length()
		if db > math.MaxInt32 {
			in.corrupt("database number %d", db)
		}
		r.db = int(db)
	case rdb.OpcodeHashTemplate:
		in.check(r.templates.Read(decoded{in}))
	case opFlashLRU:
		in.skipLengths(1)
	case opResizeDB:
		in.skipLengths(2) // keys, keys with a TTL
	case opSlotInfo:
		in.skipLengths(3) // slot, keys, keys with a TTL
	case opEOF:
		r.readChecksum()
		r.err = io.EOF
	default:
		return false
	}
	return true
}

// setExpiry follows Redis, for which only -1 means none: a key that expires at 0 has expired.
func (r *Reader) setExpiry(at int64) {
	if at != -1 {
		r.pending.expireAt = max(at, 1)
	}
}

func (r *Reader) readChecksum() {
	in := &r.in
	in.commit()
	if r.version < checksumVersion {
		return
	}
	computed := in.crc
	// A server with "rdbchecksum no" writes 0.
	if stored := binary.LittleEndian.Uint64(in.take(8)); stored != 0 && stored != computed {
		in.fail(fmt.Errorf("%w: the file says %016x, but its contents give %016x", ErrChecksum, stored, computed))
	}
	in.commit()
}

// readSlotImport reads the slots of an unfinished migration. Their keys are hidden copies of another node's keys.
func (r *Reader) readSlotImport() {
	in := &r.in
	if r.importing == nil {
		r.importing = new(slots.Set)
	}
	in.skipString() // job name
	in.each(func() {
		first, last := in.length(), in.length()
		if first > last || last >= slots.Count {
			in.corrupt("slot range %d-%d", first, last)
			return
		}
		for slot := first; slot <= last; slot++ {
			r.importing.Add(uint16(slot))
		}
	})
}

func (r *Reader) readKey(e *Entry, t rdb.Type) {
	in := &r.in
	if r.key = in.text(r.key); in.err != nil {
		return
	}
	e.Key, e.ExpireAt, e.Idle, e.Freq = r.key, r.pending.expireAt, r.pending.idle, r.pending.freq
	r.pending = noAttributes

	var size int64
	if rdbconv.IsTemplateHash(t) {
		t, size = rdb.TypeHash, r.convertHash(e, t)
	} else {
		size = r.captureValue(e, t)
	}
	switch {
	case e.Kind != Key || in.err != nil:
	case size > r.MaxPayload:
		e.Kind, e.Reason = Unsupported, fmt.Sprintf("the value has %d bytes, and the limit is %d", size, r.MaxPayload)
	case r.importing != nil && r.importing.Has(ring.SlotOf(e.Key)):
		e.Kind, e.Reason = Unsupported, "its slot was still being migrated from another node"
	default:
		e.Payload = r.payload.finish(rdbconv.FooterVersion(r.version, t))
	}
	if e.Payload != nil && r.payload.err != nil {
		e.Payload, e.SpoolErr = nil, r.payload.err
	}
}

// captureValue reads a value into r.payload unchanged. It returns the payload's size. Above MaxPayload, the payload
// is incomplete.
func (r *Reader) captureValue(e *Entry, t rdb.Type) (size int64) {
	start, l := r.Offset(), layoutOf(t, r.version)
	if l.unsupported == "" {
		r.payload.begin(t)
		r.in.startCapture(&r.payload, r.MaxPayload-payloadOverhead)
	}
	l.describe(&r.in, e)
	r.in.endCapture()
	return r.Offset() - start + payloadOverhead
}

// convertHash is captureValue for a hash with a template, which becomes an ordinary one.
func (r *Reader) convertHash(e *Entry, t rdb.Type) (size int64) {
	size = payloadOverhead
	r.payload.begin(rdb.TypeHash)
	fields, bytes, err := r.templates.ReadHash(decoded{&r.in}, t, func(p []byte) {
		if size += int64(len(p)); size <= r.MaxPayload {
			r.payload.write(p)
		}
	})
	r.in.check(err)
	if r.converted += size; r.converted > freeOutputBytes+maxExpansion*r.Offset() {
		r.in.fail(errTemplateExpansion)
	}
	e.Kind, e.Type, e.Elements, e.Size = Key, "hash", int64(fields), int64(bytes)
	return size
}
