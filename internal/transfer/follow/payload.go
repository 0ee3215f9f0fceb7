package follow

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/rdb"
)

// convertPayload gives the payload of a RESTORE a format that all nodes of the target read.
func convertPayload(args []string) error {
	const at = 3
	if len(args) <= at || !rdb.IsNewer(rdbconv.Version([]byte(args[at][max(len(args[at])-rdbconv.FooterBytes, 0):]))) {
		return nil
	}
	var e rdbfile.Entry
	switch err := e.SetDump([]byte(args[at])); {
	case err != nil:
		return fmt.Errorf("%w; stop the writers, and import with --method scan", err)
	case e.Kind == rdbfile.Unsupported:
		return fmt.Errorf("its type is %s; %s", e.Type, e.Reason)
	case e.Kind == rdbfile.Key:
		args[at] = string(e.Payload.Take())
	}
	return nil
}
