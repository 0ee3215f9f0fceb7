// Package split turns a DUMP payload into short, ordinary commands that build the same value. It serves values that
// are too large for one RESTORE, and needs no support from the target.
//
// It shares no decoder of collections with package digest, so that a verification notices the bugs of either.
package split

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"unsafe"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/server/rdb"
)

const (
	// commandBytes is the Size up to which a command collects elements.
	commandBytes = 64 << 10
	// argOverhead bounds the framing of an argument, in bytes.
	argOverhead = 16

	// Limits of the target that no setting raises.
	maxArgs        = 1 << 20
	maxAppendBytes = 512 << 20 // of a string that APPEND builds
	maxFieldExpiry = 1<<46 - 1 // Unix milliseconds
)

// Size returns an upper bound of the bytes that arguments take in a request.
func Size(args []string) (bytes int64) {
	for _, arg := range args {
		bytes += int64(len(arg)) + argOverhead
	}
	return bytes
}

// Commands passes the commands that create the value under key to emit, and stops at its first error. It fails if an
// argument would exceed limit bytes. emit may keep the arguments for as long as payload is valid and unchanged.
//
// trim is called while much of the payload is skipped, which maps the pages of a file faster than any other pass.
func Commands(payload []byte, key string, limit int64, trim func(), emit func(args []string) error) error {
	in, err := rdb.Open(payload, math.MaxInt)
	if err != nil {
		return err
	}
	s := &splitter{in: in, key: key, limit: limit, trim: trim, emit: emit}
	s.value(read(s, s.in.Type))
	s.flush()
	s.require(s.in.Remaining() == 0)
	return s.err
}

// splitter reads a payload. After its first error, reads return zero values, and nothing is emitted.
type splitter struct {
	in    rdb.Reader
	key   string
	limit int64
	trim  func()
	emit  func([]string) error
	err   error

	command  []string   // collects elements
	bytes    int64      // their Size
	expiries [][]string // commands that must follow it
}

func read[T any](s *splitter, next func() (T, error)) (v T) {
	if s.err == nil {
		v, s.err = next()
	}
	return v
}

func (s *splitter) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// require fails unless a condition holds, and reports whether decoding can go on.
func (s *splitter) require(condition bool) bool {
	if !condition {
		s.fail(rdb.ErrFormat)
	}
	return s.err == nil
}

func (s *splitter) number() uint64 { return read(s, s.in.Length) }
func (s *splitter) time() int64    { return read(s, s.in.Int64) }
func (s *splitter) text() string   { return view(s.blob()) }

func (s *splitter) blob() []byte {
	return read(s, func() ([]byte, error) { return s.in.String(nil) })
}

// view avoids a copy, because one element may have 512 MB.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// each reads a count, and iterates that often.
func (s *splitter) each(yield func() bool) {
	for n := s.number(); n > 0 && s.err == nil && yield(); {
		n--
	}
}

func (s *splitter) send(args ...string) {
	for _, arg := range args {
		if size := int64(len(arg)); size > s.limit {
			s.fail(fmt.Errorf("an element of %s exceeds the target's proto-max-bulk-len or client-query-buffer-limit of %s",
				humanize.Bytes(size), humanize.Bytes(s.limit)))
		}
	}
	if len(args) > maxArgs {
		s.fail(errors.New("an entry has more fields than one command can carry"))
	}
	if s.err == nil {
		s.err = s.emit(args)
	}
}

// add appends the arguments of one element to a variadic command.
func (s *splitter) add(verb string, element ...string) {
	size := Size(element)
	if s.bytes+size > commandBytes {
		s.flush()
	}
	if s.command == nil {
		s.command = []string{verb, s.key}
	}
	s.command, s.bytes = append(s.command, element...), s.bytes+size
}

func (s *splitter) flush() {
	if s.command != nil {
		s.send(s.command...)
	}
	for _, args := range s.expiries {
		s.send(args...)
	}
	s.command, s.bytes, s.expiries = nil, 0, nil
}

func (s *splitter) value(t rdb.Type) {
	switch t {
	case rdb.TypeString:
		s.stringValue()
	case rdb.TypeList, rdb.TypeListQuicklist, rdb.TypeListQuicklist2:
		s.list(t)
	case rdb.TypeListZiplist:
		s.addAll("RPUSH", s.unpack(t))
	case rdb.TypeSet:
		for range s.each {
			s.add("SADD", s.text())
		}
	case rdb.TypeSetIntset, rdb.TypeSetListpack:
		s.addAll("SADD", s.unpack(t))
	case rdb.TypeZset:
		s.zset(s.in.TextFloat64)
	case rdb.TypeZset2:
		s.zset(s.in.Float64)
	case rdb.TypeZsetZiplist, rdb.TypeZsetListpack:
		for p := s.unpack(t); p.more(); {
			member := p.next()
			s.add("ZADD", p.next(), member)
		}
	case rdb.TypeHash, rdb.TypeHashMetadata, rdb.TypeHashMetadataPreGA:
		s.hash(t)
	case rdb.TypeHashZiplist, rdb.TypeHashListpack, rdb.TypeHashListpackEx, rdb.TypeHashListpackExPreGA:
		s.packedHash(t)
	case rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3, rdb.TypeStreamListpacks4, rdb.TypeStreamListpacks5:
		s.stream(t)
	default:
		s.fail(fmt.Errorf("RDB type %d cannot be sent in pieces", t))
	}
}

func (s *splitter) stringValue() {
	r, step := read(s, s.in.OpenString), min(commandBytes, s.limit)
	next := func() ([]byte, error) { return r.Take(uint64(min(step, int64(r.Len())))) }
	if r.Len() > maxAppendBytes {
		step = s.limit + 1 // all of it, or enough for send to refuse
	}
	s.send("SET", s.key, view(read(s, next)))
	for r.Len() > 0 && s.err == nil {
		s.send("APPEND", s.key, view(read(s, next)))
	}
}

func (s *splitter) addAll(verb string, p *packed) {
	for p.more() {
		s.add(verb, p.next())
	}
}

func (s *splitter) list(t rdb.Type) {
	const plainNode = 1
	for range s.each {
		if t == rdb.TypeList || t == rdb.TypeListQuicklist2 && s.number() == plainNode {
			s.add("RPUSH", s.text())
		} else {
			s.addAll("RPUSH", s.unpack(t))
		}
	}
}

func (s *splitter) zset(score func() (float64, error)) {
	for range s.each {
		member := s.text()
		s.add("ZADD", strconv.FormatFloat(read(s, score), 'g', -1, 64), member)
	}
}

func (s *splitter) hash(t rdb.Type) {
	var base int64
	if t == rdb.TypeHashMetadata {
		base = s.time() - 1
	}
	for range s.each {
		switch {
		case t == rdb.TypeHash:
			s.field(s.text(), s.text(), 0)
		case s.in.Valkey():
			s.field(s.text(), s.text(), s.time())
		default:
			at := int64(s.number())
			if at != 0 {
				at += base
			}
			s.field(s.text(), s.text(), at)
		}
	}
}

func (s *splitter) packedHash(t rdb.Type) {
	if t == rdb.TypeHashListpackEx {
		s.time() // the earliest expiry
	}
	for p := s.unpack(t); p.more(); {
		if t == rdb.TypeHashListpackEx || t == rdb.TypeHashListpackExPreGA {
			s.field(p.next(), p.next(), p.int())
		} else {
			s.field(p.next(), p.next(), 0)
		}
	}
}

func (s *splitter) field(name, value string, expireAt int64) {
	s.add("HSET", name, value)
	if expireAt > maxFieldExpiry {
		s.fail(errors.New("a field expires after the year 4199"))
	} else if expireAt > 0 {
		s.expiries = append(s.expiries, []string{"HPEXPIREAT", s.key, strconv.FormatInt(expireAt, 10), "FIELDS", "1", name})
	}
}
