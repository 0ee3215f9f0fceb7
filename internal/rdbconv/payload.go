// Package rdbconv converts values of newer RDB versions into payloads that ringcache 0.3.0 reads. Values are converted
// where they enter, so that replication streams, journals and older nodes never see a newer format.
// [Downgrade] converts values that leave, for an older Redis or for Valkey.
package rdbconv

import (
	"encoding/binary"
	"fmt"

	"github.com/ringcache/ringcache/server/rdb"
)

// FooterBytes is the size of a payload's version and checksum.
const FooterBytes = 2 + 8

// Version returns the RDB version in a payload's footer, or 0 if the payload is too short to have one.
func Version(payload []byte) uint16 {
	if len(payload) < FooterBytes {
		return 0
	}
	return binary.LittleEndian.Uint16(payload[len(payload)-FooterBytes:])
}

// FooterVersion returns the version for a payload of type t that was read from data of the given version.
func FooterVersion(version uint16, t rdb.Type) uint16 {
	if rdb.IsValkey(version) && t == rdb.TypeValkeyHash {
		return rdb.ValkeyVersion
	}
	return t.FooterVersion()
}

// AppendFooter appends the version and the checksum to a type and its value.
func AppendFooter(value []byte, version uint16) []byte {
	value = binary.LittleEndian.AppendUint16(value, version)
	return binary.LittleEndian.AppendUint64(value, rdb.Checksum(0, value))
}

// Payload returns a converted copy of a payload of a newer version, and any other payload as it is. limit is as in
// [rdb.Open]. It does not validate a value that only needs a new footer.
func Payload(payload []byte, limit int) ([]byte, error) {
	version := Version(payload)
	if !rdb.IsNewer(version) {
		return payload, nil
	}
	r, err := rdb.Open(payload, limit)
	if err != nil {
		return nil, err
	}
	t, err := r.Type()
	switch {
	case err != nil:
		return nil, err
	case IsTemplateHash(t):
		hash := rdb.AppendType(make([]byte, 0, len(payload)), rdb.TypeHash)
		if _, _, err = new(Templates).ReadHash(&r, t, func(p []byte) { hash = append(hash, p...) }); err != nil {
			return nil, err
		}
		if r.Remaining() > 0 {
			return nil, fmt.Errorf("%w: bytes follow the value", rdb.ErrFormat)
		}
		return rdb.AppendFooter(hash, 0), nil
	case t > rdb.TypeArray:
		return nil, &rdb.UnknownError{Version: version, Code: t}
	}
	value, _ := r.Raw(r.Remaining()) // cannot fail
	converted := rdb.AppendType(make([]byte, 0, 1+len(value)+FooterBytes), t)
	return AppendFooter(append(converted, value...), FooterVersion(version, t)), nil
}
