package rpc

import (
	"bytes"
	"testing"
)

func FuzzReadCall(f *testing.F) {
	var b bytes.Buffer
	_ = writeCall(&b, "lease", []byte(`{"node":{}}`))
	f.Add(b.Bytes())
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, p []byte) {
		if name, body, err := readCall(bytes.NewReader(p)); err == nil {
			var again bytes.Buffer
			if err := writeCall(&again, name, body); err != nil || !bytes.HasPrefix(p, again.Bytes()) {
				t.Fatalf("%q %q was read from %q (%v)", name, body, p, err)
			}
		}
		if _, _, err := readReply(bytes.NewReader(p)); err == nil && len(p) < 5 {
			t.Fatal("a reply was read from nothing")
		}
	})
}
