package bus

import (
	"bytes"
	"testing"
)

func FuzzCutUser(f *testing.F) {
	f.Add(append(AppendUser(nil, "app"), "request"...))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 'a'})
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, p []byte) {
		name, rest, ok := CutUser(p)
		if ok && (UserSize(string(name))+len(rest) != len(p) || !bytes.Equal(append(AppendUser(nil, string(name)), rest...), p)) {
			t.Errorf("%q was split into %q and %q", p, name, rest)
		}
	})
}
