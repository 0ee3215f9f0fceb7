package command

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Each round writes more keys than fit, runs a command, and reads the keys. Four times the memory would hold them all,
// so the forecast shows whether the command reached the keys that the real cache had evicted. If not, the hit rate
// is off by 0.3 or more.
func TestCommandsReachTheForecast(t *testing.T) {
	const keys, limit = 200, 64 << 10
	var all slots.Set
	for slot := range uint16(slots.Count) {
		all.Add(slot)
	}
	for line, want := range map[string]float64{
		"PING": 1, "STRLEN KEY": 1, "DEL KEY": 0, "UNLINK KEY other": 0, "GETDEL KEY": 0.5, "PEXPIREAT KEY 1": 0,
		"FLUSHDB": 0, "FLUSHALL": 0,
	} {
		cl := newCluster(1)
		c := cl.nodes[0]
		c.Node = &limitNode{limit: limit}
		c.KS.SetEviction(store.AllKeysLRU, 5)
		each := func(line string) {
			for key := range keys {
				cl.text(strings.Replace(line, "KEY", fmt.Sprint("{a}", key), 1))
				if !strings.Contains(line, "KEY") {
					return
				}
			}
		}
		for round := range int64(12) {
			c.KS.UpdateForecast(round*5000, limit, &all)
			each("SET KEY " + strings.Repeat("v", 700))
			each(line)
			each("GET KEY")
		}
		f := c.KS.Forecast()
		if got := f.HitRate(store.ForecastQuadruple); f.Status != store.ForecastReady || math.Abs(got-want) > 0.2 {
			t.Errorf("with %s, the hit rate is %.2f, want %g: %+v", line, got, want, f)
		}
	}
}
