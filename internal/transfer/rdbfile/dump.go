package rdbfile

import (
	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/server/rdb"
)

// SetDump sets Kind, Type, Reason, Payload, Elements and Size from a reply of DUMP, as if the value came from a file.
// It drops the metadata that modules have attached to the key. Payload has one chunk, which may alias and modify dump.
// The checksum of an unchanged payload is left for RESTORE to verify.
func (e *Entry) SetDump(dump []byte) error {
	if e.Payload = nil; len(dump) < payloadOverhead {
		return ErrTruncated
	}
	version, end := rdbconv.Version(dump), len(dump)-rdbconv.FooterBytes
	hasMetadata := dump[0] == opVendor && !rdb.IsValkey(version)
	rewrite := hasMetadata || rdb.IsNewer(version)
	if rewrite {
		if _, err := rdb.Open(dump, 0); err != nil {
			return ErrChecksum
		}
	}
	in := &input{window: dump[:end]}
	if hasMetadata {
		in.readByte()
		skipKeyMetadata(in)
	}
	value := dump[in.pos:end]
	t := rdb.Type(in.readByte())
	switch l := layoutOf(t, version); {
	case in.err != nil:
		return in.err
	case rdb.CheckCode(version, t) != nil, l.skip == nil && !rdbconv.IsTemplateHash(t):
		return &rdb.UnknownError{Version: version, Code: t}
	case rdbconv.IsTemplateHash(t):
		hash, err := rdbconv.Payload(rdbconv.AppendFooter(value, version), maxText)
		if err != nil {
			return err
		}
		return e.SetDump(hash)
	default:
		l.describe(in, e)
	}
	if in.pos != end {
		in.corrupt("%d bytes follow the value", end-in.pos)
	}
	if in.err != nil || e.Kind != Key {
		return in.err
	}
	if rewrite { // in place, because the value may be large
		dump = rdbconv.AppendFooter(value, rdbconv.FooterVersion(version, t))
	}
	e.Payload = Payload{dump}
	return nil
}
