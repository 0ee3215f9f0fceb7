package config

import "testing"

func TestPolicyInEffect(t *testing.T) {
	for policy, want := range map[string]string{"allkeys-density": "allkeys-lru", "volatile-density": "volatile-lru", "allkeys-lfu": "allkeys-lfu"} {
		c := Default()
		c.MaxMemoryPolicy = policy
		st, watched := NewStore(c), ""
		st.Watch(func(now *Config) { watched = now.Policy() })
		if note, changed := st.SetDensityUnavailable(true); watched != want || changed != (want != policy) || st.Get(PolicySetting)[0][1] != policy {
			t.Errorf("%s: %s is in effect among older nodes; %v, %q", policy, watched, changed, note.Text)
		}
		if st.SetDensityUnavailable(false); watched != policy {
			t.Errorf("%s: %s is in effect after the upgrade", policy, watched)
		}
	}
}
