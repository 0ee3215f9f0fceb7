package config

import (
	"net"
	"testing"
)

func TestDropInClosesOnlyAnUnusedBus(t *testing.T) {
	for _, c := range []struct {
		name, value string
		random      bool
	}{{"protected-mode", "yes", true}, {"drop-in", "no", false}, {"join", "127.0.0.1:1", false}, {"cluster-secret", "mine", false}} {
		values := map[string]string{"drop-in": "yes", "bind": "*", "protected-mode": "no"}
		values[c.name] = c.value
		cfg, err := FromValues(values)
		if err != nil || cfg.RandomSecret != c.random || c.random && cfg.BusExposed() {
			t.Errorf("%s %s: random secret %v, exposed bus %v: %v", c.name, c.value, cfg.RandomSecret, cfg.BusExposed(), err)
		}
		if _, err := cfg.Advertised(func() ([]net.Addr, error) { return nil, nil }); c.random && err != nil {
			t.Errorf("with only a loopback interface: %v", err)
		}
	}
}
