package boot

import (
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// clientSettings extracts the server's run-time settings from c.
func clientSettings(c *config.Config) node.Settings {
	normal, subscribers := c.OutputLimits[config.ClassNormal], c.OutputLimits[config.ClassPubSub]
	return node.Settings{
		AskedDatabases: c.AskedDatabases,
		Access:         node.Access{UsersUnknown: true}, // only the initial value; see startUsers
		CertLogin:      c.LoginByCertificate(),
		MaxClients:     c.MaxClients, Timeout: c.Timeout.Std(), KeepAlive: c.TCPKeepAlive.Std(), Hold: c.Hold.Std(), BatchDelay: c.BatchDelay.Std(),
		QueryBuffer: int(c.QueryBufferLimit), MaxBulk: int(c.ProtoMaxBulkLen), OutputHard: int(normal.Hard), OutputSoft: int(normal.Soft),
		OutputSoftFor: time.Duration(normal.SoftSeconds) * time.Second, MaxMemory: int64(c.MaxMemory),
		AcksPrimary: c.Acks == config.AcksPrimary, Policy: c.Policy(), MinReplicas: c.MinReplicas, Debug: c.EnableDebug, BusyAfter: int64(c.BusyAfter),
		TrackedKeys: c.TrackedKeys, Standalone: c.ClientMode == config.ClientModeStandalone, Hostname: c.Hostname, EndpointType: c.EndpointType,
		AtomicMultiKey: c.MultiKeyIsAtomic(), Memory: cgroup.Current().Memory, MaxMemoryClients: c.MaxMemoryClients.Of(c.MaxMemory),
		StrictOrder: c.StrictOrder == config.Yes, DropIn: c.DropIn == config.Yes,
		Subscribers: node.Limit{Hard: int(subscribers.Hard), Soft: int(subscribers.Soft), SoftFor: time.Duration(subscribers.SoftSeconds) * time.Second},
	}
}

// tune applies the settings of encodings and eviction to the keyspace. It fails only if config accepts a policy that
// store does not know.
func tune(ks *store.Keyspace, c *config.Config) error {
	policy, err := store.ParsePolicy(c.Policy())
	if err != nil {
		return err
	}
	ks.SetThresholds(store.Thresholds{
		HashEntries: c.HashEntries, HashValue: int(c.HashValue), SetIntset: c.SetIntset, SetEntries: c.SetEntries, SetValue: int(c.SetValue),
		ZsetEntries: c.ZsetEntries, ZsetValue: int(c.ZsetValue), ListSize: c.ListSize, StreamBytes: int(c.StreamBytes),
		StreamLength: c.StreamEntries, HLLSparse: int(c.HLLSparse),
		StreamIdmp: store.IdmpConfig{Seconds: int64(c.IdmpDuration), Size: int64(c.IdmpMaxSize)},
	})
	ks.SetLFU(c.LFULogFactor, c.LFUDecayTime)
	ks.SetEviction(policy, c.MaxMemorySamples)
	return nil
}
