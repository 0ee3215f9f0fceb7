package boot

import (
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestOnlyAnUnusedBusIsSealed(t *testing.T) {
	for _, c := range []struct {
		name, value               string
		hasPeers, sealed, refused bool
	}{
		{name: "protected-mode", value: "yes", sealed: true},
		{name: "protected-mode", value: "yes", hasPeers: true, refused: true},
		{name: "protected-mode", value: "no", hasPeers: true},
		{name: "join", value: "127.0.0.1:1"},
		{name: "cluster-secret", value: "mine"},
	} {
		values := map[string]string{"drop-in": "yes", "bind": "*", "protected-mode": "no"}
		values[c.name] = c.value
		cfg, err := config.FromValues(values)
		if err != nil {
			t.Fatal(err)
		}
		settings := config.NewStore(cfg)
		sealBus(settings, c.hasPeers)
		now := settings.Load()
		if now.RandomSecret != c.sealed || c.sealed && now.BusExposed() {
			t.Errorf("%+v: random secret %v, exposed bus %v", c, now.RandomSecret, now.BusExposed())
		}
		if err := checkProtectedMode(now, false); (err != nil) != c.refused {
			t.Errorf("%+v: protected mode: %v", c, err)
		}
		settings.CopyLocal(&cfg)
		if _, err := cfg.Advertised(func() ([]net.Addr, error) { return nil, nil }); c.sealed && err != nil {
			t.Errorf("a restart with only a loopback interface: %v", err)
		}
	}
}
