package boot

import (
	"errors"
	"slices"
)

// closers is a stack of functions that release what a node has acquired. The zero value is empty.
type closers []func() error

// push adds a closer that cannot fail.
func (c *closers) push(stop func()) {
	c.pushErr(func() error { stop(); return nil })
}

// pushErr adds a closer that can fail.
func (c *closers) pushErr(stop func() error) { *c = append(*c, stop) }

// close runs all closers, the newest first, and returns their errors.
func (c *closers) close() (err error) {
	for _, stop := range slices.Backward(*c) {
		err = errors.Join(err, stop())
	}
	return err
}
