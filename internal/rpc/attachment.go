package rpc

import (
	"encoding/binary"
	"fmt"
)

// Attachment is embedded in a reply with bulk data, which then follows the reply's JSON as raw bytes. The handler must
// return a pointer to the reply. Nodes up to 0.4.0 reject such a reply, so the request must say that it is welcome.
type Attachment struct {
	// Raw is sent without a copy, and arrives as one piece.
	Raw [][]byte `json:"-"`
}

func (a *Attachment) attachment() *Attachment { return a }

type attacher interface{ attachment() *Attachment }

// attachmentOf returns the raw bytes of a reply, if it has any.
func attachmentOf(reply any) (raw [][]byte, size int) {
	if a, ok := reply.(attacher); ok {
		raw = a.attachment().Raw
	}
	for _, piece := range raw {
		size += len(piece)
	}
	return raw, size
}

// attach gives raw to the reply that resp points to.
func attach(resp any, raw [][]byte) error {
	if a, ok := resp.(attacher); ok {
		a.attachment().Raw = raw
	} else if len(raw) > 0 {
		return fmt.Errorf("%w: the reply has an unexpected attachment", ErrMalformedCall)
	}
	return nil
}

// splitAttached splits the body of a reply with the code callAttached.
func splitAttached(body []byte) (text []byte, raw [][]byte, err error) {
	if len(body) < 4 || uint64(binary.LittleEndian.Uint32(body)) > uint64(len(body)-4) {
		return nil, nil, fmt.Errorf("%w: the JSON before an attachment exceeds the reply's %d bytes", ErrMalformedCall, len(body))
	}
	end := 4 + int(binary.LittleEndian.Uint32(body))
	return body[4:end], [][]byte{body[end:]}, nil
}
