package testenv

import "testing"

func TestSeed(t *testing.T) {
	t.Setenv(seedVariable, "")
	for tier, fixed := range map[string]bool{"": true, "check": true, "soak": false} {
		t.Setenv(tierVariable, tier)
		if first, second := Seed(t), Seed(t); (first == second) != fixed {
			t.Errorf("tier %q: seeds %d and %d", tier, first, second)
		}
	}
	t.Setenv(seedVariable, "7")
	if seed := Seed(t); seed != 7 {
		t.Errorf("%s=7: the seed is %d", seedVariable, seed)
	}
}
