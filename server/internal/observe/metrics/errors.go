package metrics

import "slices"

// errorCodes are the node's own error prefixes. A script can use any prefix, even a key, so all others are counted as
// "other".
var errorCodes = []string{
	"BUSY", "BUSYGROUP", "BUSYKEY", "CLUSTERDOWN", "CROSSSLOT", "ERR", "EXECABORT", "INVALIDOBJ", "LOADING", "MISCONF", "NOAUTH", "NOGROUP", "NOPROTO",
	"NOREPLICAS", "NOSCRIPT", "NOTBUSY", "OOM", "READONLY", "TRYAGAIN", "UNBLOCKED", "WRONGPASS", "WRONGTYPE",
}

func errorFamilies() []family {
	return []family{counters("errors_total", "Error replies by error code. Codes defined by scripts count as other.", []string{"code"}, errorSeries)}
}

// errorSeries also adds the codes that have not occurred. Prometheus could not see the first increase otherwise.
func errorSeries(s *Snapshot, add adder) {
	counts, other := make([]uint64, len(errorCodes)), uint64(0)
	for _, e := range s.PerError {
		if i := slices.Index(errorCodes, e.Prefix); i >= 0 {
			counts[i] += e.Count
		} else {
			other += e.Count
		}
	}
	for i, code := range errorCodes {
		add(float64(counts[i]), code)
	}
	add(float64(other), "other")
}
