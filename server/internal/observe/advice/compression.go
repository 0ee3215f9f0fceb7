package advice

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/humanize"
)

// A smaller saving is not worth the CPU time.
const (
	minCompressionShare = 0.2 // of the used memory
	minCompressionBytes = 16 << 20
)

// compression reports what value-compression would save. Nodes that compress, or cannot, report no estimate.
func compression(c *Cluster) []Advice {
	var saving, used int64
	sampled := 0
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Compression == nil {
			return nil
		}
		saving, used, sampled = saving+n.Compression.Saving, used+n.Compression.Used, sampled+n.Compression.Sampled
	}
	saving = min(saving, used)
	if saving < minCompressionBytes || float64(saving) < minCompressionShare*float64(used) {
		return nil
	}
	return []Advice{{
		Severity: Info, Kind: "compression",
		Title: fmt.Sprintf("Compression would save about %s of the memory", humanize.Percent(float64(saving)/float64(used))),
		Figures: []string{
			fmt.Sprintf("The keys would take about %s instead of %s, replicas included, judging by a sample of %d.",
				humanize.Bytes(used-saving), humanize.Bytes(used), sampled),
			"Writing a compressed string takes about three times the CPU time, and reading it about a third more.",
		},
		Action: "Run `CONFIG SET value-compression yes`. Strings are compressed as they are written, and clients see no difference.",
	}}
}
