package config

import "testing"

func TestEventsAsRedisShowsThem(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "KEA": "AKE", "Ex": "xE", "EEgg": "gE", "mnKA": "AnKm", "Kg$lshzxetd": "AK", "Kg$lshzxet": "g$lshzxetK", "lK": "lK",
	} {
		st := NewStore(*defaults())
		if err := st.Set([][2]string{{"Notify-Keyspace-Events", text}}); err != nil {
			t.Fatal(err)
		}
		if got := st.Load().Shared()["notify-keyspace-events"]; got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
	for _, text := range []string{"k", "K E", "KaE", "\x00", "K\xff"} {
		if _, err := parseEvents(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// The cluster relies on shared settings defaulting to "".
func TestSharedDefaults(t *testing.T) {
	for name, value := range defaults().Shared() {
		if value != "" || !IsShared(name) {
			t.Errorf("%s has the default %q", name, value)
		}
	}
}
