package config

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/cgroup"
)

func TestPercentOf(t *testing.T) {
	for _, c := range []struct {
		memory int64
		text   string
		want   Size
		err    error
	}{
		{512 << 20, "75%", 384 << 20, nil},
		{math.MaxInt64, "100%", math.MaxInt64, nil},
		{1, "1%", 1, nil},
		{0, "75%", 0, errUnknownMemory},
	} {
		if got, err := percentOf(c.memory, c.text); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s of %d: %d, %v", c.text, c.memory, got, err)
		}
	}
	for _, text := range []string{"0%", "101%", "-1%", "7.5%", "%", "5%%", "1gb%"} {
		if _, err := percentOf(1<<30, text); !errors.Is(err, errMemoryPercent) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestMaxMemoryPercent(t *testing.T) {
	file := filepath.Join(t.TempDir(), "conf")
	if err := os.WriteFile(file, []byte("maxmemory 50%\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	set := NewStore(Default())
	if err := set.Set(pairs("maxmemory", "50%")); err != nil {
		t.Fatal(err)
	}
	want := strconv.FormatInt(cgroup.Current().Memory/2, 10)
	for source, st := range map[string]*Store{
		"flag": NewStore(parse(t, "--maxmemory", "50%")), "file": NewStore(parse(t, "--config", file)), "CONFIG SET": set,
	} {
		if got := st.Get("maxmemory")[0][1]; got != want {
			t.Errorf("%s: %s, want %s", source, got, want)
		}
	}
	if set.Set(pairs("proto-max-bulk-len", "50%")) == nil {
		t.Error("another size accepts a percentage")
	}
}

func TestPercentLeavesAllowance(t *testing.T) {
	for _, c := range []struct {
		memoryMB int64
		text     string
		wantMB   Size
		note     string
	}{
		{256, "75%", 128, "maxmemory is 128MB instead of 75% of 256MB"},
		{256, "50%", 128, ""},
		{512, "75%", 384, ""},
		{1024, "100%", 896, "the other 128MB"},
	} {
		got, err := fitPercent(c.memoryMB<<20, c.text)
		notes := percentNotes(c.memoryMB<<20, c.text)
		if err != nil || got != c.wantMB<<20 || (len(notes) == 0) != (c.note == "") || c.note != "" && !strings.Contains(notes[0].Text, c.note) {
			t.Errorf("%+v: %d, %v, %v", c, got, notes, err)
		}
	}
	if notes := percentNotes(64<<20, "99"); notes != nil {
		t.Errorf("a size: %v", notes)
	}
	if c := parse(t, "--maxmemory", "100%"); len(c.Notes) != 1 || !slices.Equal(c.GivenLimits, []string{"maxmemory"}) {
		t.Errorf("notes %v, given %v", c.Notes, c.GivenLimits)
	}
}
