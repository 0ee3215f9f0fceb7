package resp

import (
	"math/bits"
	"sync"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Readers take their buffers from global pools, so an idle connection owns none and a busy one does not allocate. A
// pool is a bounded stack under a mutex. Unlike sync.Pool, its size is known and it survives garbage collections. A
// small multibulk request needs the mutex only if it is split across reads.

const (
	minBufferBits = 9  // 512 B: the smallest buffer
	maxBufferBits = 20 // 1 MB: the largest that is pooled; larger ones go to the garbage collector
	// maxPooledBytes limits each size class. Reaching the total of 12 MB takes thousands of incomplete requests.
	maxPooledBytes = 1 << 20

	minArgsBits   = 5       // 32 arguments: the shortest pooled list
	maxArgsBits   = 11      // 2048 arguments (48 KB): the longest pooled list
	maxPooledArgs = 1 << 16 // list entries per size class: 1.5 MB, or 11 MB in total
)

var (
	bufferPools [maxBufferBits + 1 - minBufferBits]pool[byte]
	argsPools   [maxArgsBits + 1 - minArgsBits]pool[[]byte]
)

// pool keeps slices of one capacity for reuse.
type pool[T any] struct {
	mu   sync.Mutex // guards free
	free [][]T
	_    [32]byte // padding against false sharing
}

func (p *pool[T]) get(size int) []T {
	p.mu.Lock()
	if n := len(p.free); n > 0 {
		s := p.free[n-1]
		p.free[n-1] = nil
		p.free = p.free[:n-1]
		p.mu.Unlock()
		return s
	}
	p.mu.Unlock()
	return make([]T, 0, size)
}

func (p *pool[T]) put(s []T, most int) {
	p.mu.Lock()
	if len(p.free) < most {
		p.free = append(p.free, s[:0])
	}
	p.mu.Unlock()
}

// getBuffer returns an empty buffer with a capacity of at least n bytes, and below 2n unless n is small.
func getBuffer(n int) []byte {
	c := class(n, minBufferBits)
	if c >= len(bufferPools) {
		return longcopy.Alloc(n)
	}
	return bufferPools[c].get(1 << (c + minBufferBits))
}

// putBuffer returns b to its pool. Nothing may refer to b afterwards.
func putBuffer(b []byte) {
	if c := class(cap(b), minBufferBits); c < len(bufferPools) && cap(b) == 1<<(c+minBufferBits) {
		bufferPools[c].put(b, maxPooledBytes>>(c+minBufferBits))
	}
}

// getArgs returns an empty list with capacity for at least n arguments.
func getArgs(n int) [][]byte {
	c := class(n, minArgsBits)
	if c >= len(argsPools) {
		return make([][]byte, 0, n)
	}
	return argsPools[c].get(1 << (c + minArgsBits))
}

// putArgs returns a list to its pool, cleared so that it keeps no buffer alive.
func putArgs(a [][]byte) {
	if c := class(cap(a), minArgsBits); c < len(argsPools) && cap(a) == 1<<(c+minArgsBits) {
		clear(a[:cap(a)])
		argsPools[c].put(a, maxPooledArgs>>(c+minArgsBits))
	}
}

// class returns the index of the smallest power-of-two size class that fits n. Class 0 has the size 1<<least.
func class(n, least int) int {
	return max(bits.Len(uint(max(n, 1)-1))-least, 0)
}
