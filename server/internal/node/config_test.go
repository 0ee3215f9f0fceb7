package node

import (
	"slices"
	"testing"
)

// countingConfig has two settings, and counts the calls of Get.
type countingConfig struct {
	Config
	times int
}

func (a *countingConfig) Get(string) [][2]string {
	a.times++
	return [][2]string{{"hz", "10"}, {"port", "7000"}}
}

// TestConfigGetDeduplicates checks that each pattern is looked up once, and each setting returned once.
func TestConfigGetDeduplicates(t *testing.T) {
	config := &countingConfig{}
	n := &node{opt: Options{Config: config}}
	got := n.ConfigGet(append(slices.Repeat([]string{"*"}, 1000), "h*"))
	if want := [][2]string{{"hz", "10"}, {"port", "7000"}}; !slices.Equal(got, want) || config.times != 2 {
		t.Errorf("%v after %d lookups", got, config.times)
	}
}

// TestConfigGetKeepsSpelling checks that an exact name is returned in the client's letter case.
func TestConfigGetKeepsSpelling(t *testing.T) {
	n := &node{opt: Options{Config: &countingConfig{}}}
	if got, want := n.ConfigGet([]string{"Hz"}), [][2]string{{"Hz", "10"}, {"port", "7000"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
