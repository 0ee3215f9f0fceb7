package bufpool

import (
	"bytes"
	"testing"
)

func TestLimits(t *testing.T) {
	var p Pool
	for n := 0; n < 3*MaxSize; n += 1 + n/20 {
		b := p.Get(n)
		if len(b) != 0 || cap(b) < n || cap(b) > max(4*n, 2<<minShift) {
			t.Fatalf("Get(%d) has length %d and capacity %d", n, len(b), cap(b))
		}
		p.Put(b)
		p.Put(make([]byte, n)) // also capacities that are not a power of two
	}
	for range 2 * classBuffers {
		p.Put(make([]byte, 1<<minShift))
	}
	for i, c := range p.classes {
		total := 0
		for _, b := range c.free {
			if cap(b) < 1<<(minShift+i) {
				t.Errorf("class %d has a buffer of %d bytes", i, cap(b))
			}
			total += cap(b)
		}
		if total != c.bytes || total > classBytes || len(c.free) > classBuffers {
			t.Errorf("class %d keeps %d bytes in %d buffers, and counts %d", i, total, len(c.free), c.bytes)
		}
	}
	for range lastBufferGrace + 1 {
		p.Shrink()
	}
	for i, c := range p.classes {
		if len(c.free) > 0 || c.bytes != 0 {
			t.Errorf("class %d keeps %d buffers when idle", i, len(c.free))
		}
	}
}

// Buffers that grow side by side keep their contents, also beyond MaxSize.
func TestAppend(t *testing.T) {
	var p Pool
	var got, want [3][]byte
	for i, n := 0, 1; n < MaxSize; i, n = i+1, n+1+n/8 {
		data, k := bytes.Repeat([]byte{byte(i)}, n), i%len(got)
		got[k], want[k] = p.Append(got[k], data), append(want[k], data...)
	}
	for k := range got {
		if !bytes.Equal(got[k], want[k]) || len(got[k]) <= MaxSize {
			t.Errorf("buffer %d has %d bytes, want %d, or other contents", k, len(got[k]), len(want[k]))
		}
	}
}

func TestAppendReusesBuffers(t *testing.T) {
	var p Pool
	data := make([]byte, 1000)
	if n := testing.AllocsPerRun(10, func() {
		var b []byte
		for range 1000 {
			b = p.Append(b, data)
		}
		p.Put(b)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestOccasionalUseKeepsBuffer(t *testing.T) {
	var p Pool
	if n := testing.AllocsPerRun(10, func() {
		p.Put(p.Get(MaxSize))
		for range lastBufferGrace / 2 {
			p.Shrink()
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
