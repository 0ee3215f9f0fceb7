package node

import (
	"slices"
	"testing"
)

// askedConfig has two settings, and counts how often it is asked.
type askedConfig struct {
	Config
	times int
}

func (a *askedConfig) Get(string) [][2]string {
	a.times++
	return [][2]string{{"hz", "10"}, {"port", "7000"}}
}

// TestConfigGetOnce: each setting is told once, and each pattern looked up once, however often a client repeats it.
func TestConfigGetOnce(t *testing.T) {
	config := &askedConfig{}
	n := &node{opt: Options{Config: config}}
	got := n.ConfigGet(append(slices.Repeat([]string{"*"}, 1000), "h*"))
	if want := [][2]string{{"hz", "10"}, {"port", "7000"}}; !slices.Equal(got, want) || config.times != 2 {
		t.Errorf("%v after %d questions", got, config.times)
	}
}

// TestConfigGetAsAsked: a name comes back in the letters in which it was asked for.
func TestConfigGetAsAsked(t *testing.T) {
	n := &node{opt: Options{Config: &askedConfig{}}}
	if got, want := n.ConfigGet([]string{"Hz"}), [][2]string{{"Hz", "10"}, {"port", "7000"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
