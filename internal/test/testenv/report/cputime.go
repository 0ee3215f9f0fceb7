package main

import (
	"encoding/json"
	"fmt"
	"time"
)

// cpuTime is the CPU time of the go command with all its children, and the shares of the compiler and the linker.
// Programs that a test builds count as running that test.
type cpuTime struct{ total, compiling, linking time.Duration }

// addBuild adds the times from the file that the go command writes with -debug-actiongraph.
func (c *cpuTime) addBuild(graph []byte) error {
	var actions []struct {
		Mode            string
		CmdUser, CmdSys time.Duration
	}
	if err := json.Unmarshal(graph, &actions); err != nil {
		return fmt.Errorf("read the action graph: %w", err)
	}
	for _, a := range actions {
		switch a.Mode {
		case "build":
			c.compiling += a.CmdUser + a.CmdSys
		case "link":
			c.linking += a.CmdUser + a.CmdSys
		}
	}
	return nil
}

func (c *cpuTime) String() string {
	running := c.total - c.compiling - c.linking
	return fmt.Sprintf("%v (compiling %v, linking %v, running %v)", c.total.Round(time.Second),
		c.compiling.Round(time.Second), c.linking.Round(time.Second), running.Round(time.Second))
}
