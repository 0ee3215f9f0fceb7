package boot

import (
	"os"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/observe/advice"
	"github.com/ringcache/ringcache/server/internal/observe/doctor"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// recordResources starts recording resource usage, and registers the resources, advice and doctor views.
func recordResources(w runningNode) (stop func()) {
	root := os.DirFS("/")
	disk := resources.NewDisk(w.settings.Load().DataDir())
	recorder := resources.Record(w.server, disk)
	capacity := func() resources.Capacity { // read each time: the limits of a container can change while it runs
		c := w.server.Capacity()
		_, c.DiskTotal = disk.Space()
		return c
	}
	resources.Register(w.topics, recorder, capacity, w.control.Level)
	advice.Register(w.topics, advice.Source{
		Node: w.server.Node(), Recorder: recorder, Capacity: capacity, AwaitLoops: w.server.AwaitLoops,
		KeyRateShare: w.server.KeyRateShare, KeySamples: w.server.KeySamples, Keyspace: w.keyspace, Scripts: w.server.ScriptCosts,
	})
	doctor.Register(w.topics, doctor.Source{
		Node: w.server.Node(), Root: root, OpenFiles: w.server.OpenFiles(), Capacity: capacity,
		GracePeriod:   w.settings.Load().GracePeriod.Std(),
		WantedClients: func() int { return w.settings.Load().MaxClients },
		Choices:       func() doctor.Choices { return doctorChoices(w.settings.Load()) },
		JournalsAside: journal.Dir(journalPath(w.settings.Load().DataDir())).ListAside, RedisFiles: w.redisFiles, RDBPath: w.rdbPath,
	})
	return recorder.Stop
}

func doctorChoices(c *config.Config) doctor.Choices {
	return doctor.Choices{
		AsyncAcks: c.Acks == config.AcksPrimary, ServesHTTP: c.HTTPPort != 0,
		AtomicMultiKey: c.MultiKeyIsAtomic(), StrictOrder: c.StrictOrder == config.Yes,
	}
}
