package rdbconv

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/listpack"
	"github.com/ringcache/ringcache/server/rdb"
)

var errListpack = fmt.Errorf("%w: invalid listpack", rdb.ErrFormat)

// packedTexts iterates over a listpack. It checks all sizes, because no later reader sees the original bytes.
type packedTexts struct {
	listpack.Reader
	digits [20]byte
}

func (l *packedTexts) open(in Input) error {
	b, err := in.String(nil)
	if err != nil {
		return err
	}
	if l.Reader, err = listpack.NewReader(b); err != nil {
		return errListpack
	}
	return nil
}

// next returns an element as text, which is valid until the next call.
func (l *packedTexts) next() ([]byte, error) {
	if !l.More() {
		return nil, errValueCount
	}
	e, err := l.Next()
	if err != nil {
		return nil, errListpack
	}
	return e.Text(&l.digits), nil
}
