package config

// Container holds the settings that the container images set.
type Container struct {
	AddressFile string   `name:"address-file" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Keep a list of the node's client addresses in FILE. cachectl ping reads the file that RINGCACHE_ADDRESS_FILE names."`
	GracePeriod Duration `name:"shutdown-grace-period" group:"process" default:"0" range:"0 2147483647" unit:"s" conf:"immutable" help:"Seconds after SIGTERM at which the container runtime kills the node. cachectl doctor warns if a handoff may take longer. 0 means unknown."`
	DropIn      YesNo    `name:"drop-in" group:"process" default:"no" conf:"immutable" placeholder:"yes|no" help:"Stand in for a single redis-server: log its 'Ready to accept connections' once keys are served, and answer PING with LOADING while the journal loads. Without --join, other members or a cluster secret, also choose a random secret, so that no node can join; protected mode then requires a password instead."`
}
