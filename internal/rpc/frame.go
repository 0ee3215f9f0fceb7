package rpc

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

func writeCall(w io.Writer, name string, body []byte) error {
	size := 1 + len(name) + len(body)
	if size > maxCallBody {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrMalformedCall, size, maxCallBody)
	}
	b := make([]byte, 0, 4+size)
	b = binary.LittleEndian.AppendUint32(b, uint32(size))
	b = append(b, byte(len(name)))
	b = append(b, name...)
	_, err := w.Write(append(b, body...))
	return err
}

func readCall(r io.Reader) (name string, body []byte, err error) {
	b, err := readFrame(r)
	if err != nil {
		return "", nil, err
	}
	n := int(b[0])
	if n == 0 || n > maxCallName || len(b) < 1+n {
		return "", nil, fmt.Errorf("%w: a name of %d bytes in %d", ErrMalformedCall, n, len(b))
	}
	return string(b[1 : 1+n]), b[1+n:], nil
}

func writeReply(w io.Writer, v any, err error) error {
	code, body := callOK, []byte(nil)
	var raw [][]byte
	var rawSize int
	var notLeader *NotLeaderError
	switch {
	case errors.As(err, &notLeader):
		code = callNotLeader
		body, err = json.Marshal(notLeader.Leader)
	case errors.Is(err, ErrUnknownCall):
		code, err = callUnknown, nil
	case err != nil:
		code, body, err = callFailed, []byte(err.Error()), nil
	default:
		body, err = json.Marshal(v)
		if raw, rawSize = attachmentOf(v); rawSize > 0 {
			code, body = callAttached, append(binary.LittleEndian.AppendUint32(nil, uint32(len(body))), body...)
		}
	}
	if size := len(body) + rawSize; err != nil || size >= maxCallBody {
		code, body = callFailed, []byte(fmt.Sprintf("cannot send the reply (%d bytes): %v", size, err))
		raw, rawSize = nil, 0
	}
	b := make([]byte, 0, 5+len(body))
	b = binary.LittleEndian.AppendUint32(b, uint32(1+len(body)+rawSize))
	b = append(b, byte(code))
	_, err = w.Write(append(b, body...))
	for i := 0; i < len(raw) && err == nil; i++ {
		_, err = w.Write(raw[i])
	}
	return err
}

// decodeReply decodes the body of a successful reply into resp.
func decodeReply(code callCode, body []byte, resp any) (err error) {
	var raw [][]byte
	if code == callAttached {
		if body, raw, err = splitAttached(body); err != nil {
			return err
		}
	}
	if err := json.Unmarshal(body, resp); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformedCall, err)
	}
	return attach(resp, raw)
}

func readReply(r io.Reader) (callCode, []byte, error) {
	b, err := readFrame(r)
	if err != nil {
		return 0, nil, err
	}
	if callCode(b[0]) > callAttached {
		return 0, nil, fmt.Errorf("%w: reply code %d", ErrMalformedCall, b[0])
	}
	return callCode(b[0]), b[1:], nil
}

// readFrame reads a non-empty, length-prefixed frame. It allocates as data arrives, because the length is untrusted.
func readFrame(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(head[:])
	if size == 0 || size > maxCallBody {
		return nil, fmt.Errorf("%w: a frame of %d bytes, at most %d", ErrMalformedCall, size, maxCallBody)
	}
	const first, growth = 64 << 10, 16 // bytes allocated at once, and then for each byte that has arrived
	var b []byte
	for len(b) < int(size) {
		n := min(int(size)-len(b), max(first, growth*len(b)))
		b = append(b, make([]byte, n)...)
		if _, err := io.ReadFull(r, b[len(b)-n:]); err != nil {
			return nil, fmt.Errorf("%w: a frame of %d bytes is truncated: %w", ErrMalformedCall, size, err)
		}
	}
	return b, nil
}
