package bus

import (
	"strings"
	"testing"
)

func FuzzClientFrame(f *testing.F) {
	f.Add(uint64(1), "127.0.0.1:5000", "worker")
	f.Add(uint64(1<<63), "/run/my cache.sock:0", "")
	f.Add(uint64(0), strings.Repeat("a", 1000), strings.Repeat("n", 1000))
	f.Fuzz(func(t *testing.T, number uint64, addr, name string) {
		name = strings.ReplaceAll(name, " ", "")
		frame := AppendClient(nil, number, addr, name)
		h, ok, err := ParseHeader(frame)
		if !ok || err != nil || h.Type != FrameClient || h.Epoch != number || int(h.Bytes) != len(frame)-HeaderSize {
			t.Fatalf("%+v, %v, %v", h, ok, err)
		}
		if gotAddr, gotName := ParseClient(frame[HeaderSize:]); gotAddr != addr[:min(len(addr), maxClientPart)] || gotName != name[:min(len(name), maxClientPart)] {
			t.Errorf("%q and %q have become %q and %q", addr, name, gotAddr, gotName)
		}
	})
}
