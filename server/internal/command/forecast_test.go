package command

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Each round writes more keys than fit, runs a command, and reads the keys. Four times the memory would hold them all,
// so the forecast shows whether the command reached the keys that the real cache had evicted. If not, the hit rate
// is off by 0.2 or more. Otherwise only the random choice of victims moves it, by about 0.03.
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
		c.KS = store.New(store.Options{Hash: testHash, Sink: cl.sinks[0], Random: rand.New(rand.NewPCG(1, 2))})
		c.KS.SetEviction(store.AllKeysLRU, 5)
		each := func(line string) {
			for key := range keys {
				c.KS.Evict(cl.now, limit, time.Hour, nil) // a command's own eviction has a wall-clock budget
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
		if got := f.HitRate(store.ForecastQuadruple); f.Status != store.ForecastReady || math.Abs(got-want) > 0.1 {
			t.Errorf("with %s, the hit rate is %.2f, want %g: %+v", line, got, want, f)
		}
	}
}
