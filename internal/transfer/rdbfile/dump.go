package rdbfile

import (
	"encoding/binary"
	"fmt"

	"github.com/ringcache/ringcache/server/rdb"
)

// SetDump sets Kind, Type, Reason, Payload, Elements and Size from a reply of DUMP, as if the value came from a file.
// It drops the metadata that modules have attached to the key. Payload has one chunk, which aliases and may modify
// dump. The checksum is left for RESTORE to verify.
func (e *Entry) SetDump(dump []byte) error {
	if len(dump) < payloadOverhead {
		return ErrTruncated
	}
	end := len(dump) - (payloadOverhead - 1)
	version := binary.LittleEndian.Uint16(dump[end:])
	valkey := version == rdb.ValkeyVersion
	if version > rdb.MaxVersion && !valkey {
		return versionError(uint64(version))
	}
	in := &input{window: dump[:end]}
	t := rdb.Type(in.readByte())
	if t == opVendor && !valkey {
		if _, err := rdb.Open(dump, 0); err != nil {
			return ErrChecksum
		}
		skipKeyMetadata(in)
		dump = rdb.AppendFooter(dump[in.pos:end], 0)
		t = rdb.Type(in.readByte())
	}
	if l := layoutOf(in, t, valkey); in.err == nil {
		l.describe(in, e)
	}
	if in.pos != end {
		in.corrupt("%d bytes follow the value", end-in.pos)
	}
	if e.Payload = nil; in.err == nil && e.Kind == Key {
		e.Payload = Payload{dump}
	}
	return in.err
}

func versionError(version uint64) error {
	return fmt.Errorf("%w %d: the newest supported are %d (Redis 8.8) and %d (Valkey 9.1)",
		ErrVersion, version, rdb.MaxVersion, rdb.ValkeyVersion)
}
