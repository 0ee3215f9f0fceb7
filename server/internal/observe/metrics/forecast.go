package metrics

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func forecastFamilies() []family {
	bySize := func(name, help string, value func(f *store.Forecast, size int) float64) family {
		return gauges(name, help, []string{"memory_factor"}, func(s *Snapshot, add adder) {
			if s.Forecast == nil || s.Forecast.Status != store.ForecastReady {
				return
			}
			for i, factor := range store.ForecastFactors() {
				add(value(s.Forecast, i), strconv.FormatFloat(factor, 'g', -1, 64))
			}
		})
	}
	return []family{
		gauges("forecast_status_info", "Status of the forecast: ready, warming-up, too-little-data, no-maxmemory or no-eviction. Always 1.", []string{"status"}, func(s *Snapshot, add adder) {
			if s.Forecast != nil {
				add(1, string(s.Forecast.Status))
			}
		}),
		bySize("forecast_hit_ratio", "This node's hit rate, from 0 to 1, with 0.5, 1, 2 or 4 times the memory. Absent unless the status is ready.", (*store.Forecast).HitRate),
		bySize("forecast_reads_per_second", "The recent reads that the forecast covers: the weight of this node in the cluster's hit rate.",
			func(f *store.Forecast, _ int) float64 { return f.Reads }),
	}
}
