package main

import (
	"os"
	"runtime"

	"github.com/ringcache/ringcache/server/resources"
)

// recordResources records what the node uses, and offers the views that follow from it.
func recordResources(w watched) (stop func()) {
	disk := resources.NewDisk(w.settings.Load().DataDir())
	recorder := resources.Record(w.server, disk)
	capacity := func() resources.Capacity { // read each time: the limits of a container can change while it runs
		c := w.server.Capacity()
		m := resources.Machine{Processors: float64(runtime.NumCPU()), Memory: c.MemoryMachine}.Within(os.DirFS("/"))
		c.Processors, c.MemoryMachine = m.Processors, m.Memory
		_, c.DiskTotal = disk.Space()
		return c
	}
	resources.Offer(w.survey, recorder, capacity)
	return recorder.Stop
}
