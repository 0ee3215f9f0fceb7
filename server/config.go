package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/internal/version"
)

// FreePort is the value of a port in [Config] that makes [Start] choose an unused port.
const FreePort = -1

// Config configures a node. A field with its zero value leaves the setting at its default, so the zero Config is a
// single node at 127.0.0.1:7000. docs/reference/settings.md describes all settings.
type Config struct {
	// Bind lists the addresses to listen at. The default is 127.0.0.1. Other machines may reach the node only if
	// ClusterSecret is set.
	Bind []string
	// Port is the client port, or FreePort. The default is 7000. The node also listens at Port+5500 for cluster-aware
	// clients, and at Port+10000 for other nodes.
	Port int
	// TLSPort is the client port for TLS, or FreePort. The default is none. It needs tls-cert-file, tls-key-file and
	// tls-ca-cert-file in Settings. To accept only TLS, also set "port" to "0" there.
	TLSPort int
	// HTTPPort is the port of the dashboard, the metrics and the health checks, or FreePort. The default is none.
	HTTPPort int

	// Join lists the client addresses of nodes whose cluster to join. Without it, a new node founds a cluster.
	Join []string
	// Dir is the data directory, which holds the node's identity and the cluster's membership, and its keys if
	// "appendonly" is "yes" in Settings. The default is a temporary directory that is removed when the node stops.
	// Set Dir if the node is to return as the same member.
	Dir string

	// Password is what clients must send with AUTH: the requirepass setting. To start without one on a Dir that
	// had one, set "requirepass" to "" in Settings. For other users, set "aclfile" in Settings.
	Password string
	// ClusterSecret authenticates the nodes to each other. All nodes of a cluster need the same.
	ClusterSecret string

	// MaxMemory limits the memory for keys, in bytes. That memory is mostly outside the Go heap.
	MaxMemory int64
	// Threads is the number of event loops. The default is half of GOMAXPROCS, and at least 1.
	Threads int

	// Settings holds any other setting, by the name and in the syntax of its cached flag: {"replicas": "2"}. Start
	// rejects a setting that a field also sets, and those that configure a process: logfile, log-format, pidfile,
	// supervised and cpu-profile.
	Settings map[string]string

	// Logger receives the node's log lines of at least the loglevel setting, which defaults to slog.LevelInfo. Event
	// loops call it, so it should not block. The default is slog.Default().
	Logger *slog.Logger

	// Process is reserved for the cached command, and replaces all fields but Logger. Other programs leave it nil.
	Process *process.Options
}

// resolve validates c, and reserves the ports and creates the directory that it asks for. release undoes that.
func (c *Config) resolve() (opts process.Options, release func(), err error) {
	if c.Process != nil {
		return *c.Process, func() {}, nil
	}
	cfg, err := c.parse()
	if err != nil {
		return opts, nil, err
	}
	releasePorts, err := c.reservePorts(&cfg)
	if err != nil {
		return opts, nil, err
	}
	if cfg.Dir != "" {
		return embedded(cfg), releasePorts, nil
	}
	if cfg.Dir, err = os.MkdirTemp("", "ringcache-"); err != nil {
		releasePorts()
		return opts, nil, err
	}
	return embedded(cfg), func() {
		releasePorts()
		_ = os.RemoveAll(cfg.Dir) // a leftover in the temporary directory does no harm
	}, nil
}

// parse runs the fields and Settings through the parser of cached's flags, so that both accept the same values.
func (c *Config) parse() (config.Config, error) {
	values := make(map[string]string)
	maps.Copy(values, c.Settings)
	for name, value := range map[string]string{
		"bind": strings.Join(c.Bind, ","), "port": number(c.Port), "tls-port": number(c.TLSPort), "http-port": number(c.HTTPPort),
		"join": strings.Join(c.Join, ","), "dir": c.Dir, "requirepass": c.Password, "cluster-secret": c.ClusterSecret,
		"maxmemory": number(c.MaxMemory), "threads": number(c.Threads),
	} {
		if _, twice := values[name]; twice && value != "" {
			return config.Config{}, fmt.Errorf("%s is set both by a field and in Settings", name)
		} else if value != "" {
			values[name] = value
		}
	}
	if c.Port == FreePort {
		delete(values, "port")
	}
	if c.HTTPPort == FreePort {
		delete(values, "http-port")
	}
	if c.TLSPort == FreePort {
		values["tls-port"] = "1" // a placeholder until reservePorts, so that port 0 is valid
	}
	if c.Port == FreePort && c.TLSPort == config.Default().Port {
		values["port"] = "1" // likewise, because the default would collide
	}
	cfg, err := config.FromValues(values)
	if err != nil {
		return cfg, err
	}
	def := config.Default()
	if cfg.LogFile+cfg.PidFile+cfg.Profile != "" || cfg.LogFormat != def.LogFormat || cfg.Supervised != def.Supervised {
		return cfg, errors.New("logfile, log-format, pidfile, supervised and cpu-profile are only for the cached command")
	}
	return cfg, nil
}

// number formats n as the value of a flag, or returns "" for zero.
func number[T int | int64](n T) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(int64(n), 10)
}

// reservePorts sets the ports of cfg for which c says FreePort.
func (c *Config) reservePorts(cfg *config.Config) (release func(), err error) {
	var wanted []*int
	if c.Port == FreePort {
		wanted = append(wanted, &cfg.Port)
	}
	if c.HTTPPort == FreePort {
		wanted = append(wanted, &cfg.HTTPPort)
	}
	if c.TLSPort == FreePort {
		wanted = append(wanted, &cfg.TLSPort)
	}
	first, release, err := ports.Reserve(strings.TrimPrefix(cfg.Bind[0], "*"), len(wanted))
	for i, port := range wanted {
		*port = first + i
	}
	return release, err
}

// embedded returns the options of a node that does not own its process.
func embedded(cfg config.Config) process.Options {
	nothing := func(*slog.Logger) func() { return func() {} }
	return process.Options{
		Config: cfg, Version: version.String(), Loops: cmp.Or(cfg.Threads, max(1, runtime.GOMAXPROCS(0)/2)),
		LogLevel: new(slog.LevelVar), FlushLog: func() {},
		OnBusOpen: nothing, OnStarted: func(*slog.Logger) {}, OnServing: nothing,
		OnKeyspace: func(process.KeyspaceSize) func() { return func() {} },
	}
}
