package config

// These types hold the Redis 7.2 settings that have no effect here, so that existing files and tools keep working. They
// accept whatever Redis accepts and appear in CONFIG GET. Config embeds each type with a "why" tag. A setting needs a
// "tell" tag, or a case in contextWarning, if ignoring it changes what the operator gets, other than speed.

// RedisPersistence holds Redis's RDB and AOF settings.
type RedisPersistence struct {
	RDBChecksum                       YesNo  `name:"rdbchecksum" default:"yes" conf:"immutable"`
	RDBCompression                    YesNo  `name:"rdbcompression" default:"yes"`
	RDBDelSyncFiles                   YesNo  `name:"rdb-del-sync-files" default:"no"`
	StopWritesOnBGSaveError           YesNo  `name:"stop-writes-on-bgsave-error" default:"yes" tell:"ignored; a failed RDB save never stops writes, but a failed journal does, as a failed append-only file does in Redis"`
	AOFRewriteIncrementalFsync        YesNo  `name:"aof-rewrite-incremental-fsync" default:"yes"`
	NoAppendFsyncOnRewrite            YesNo  `name:"no-appendfsync-on-rewrite" default:"no"`
	RDBSaveIncrementalFsync           YesNo  `name:"rdb-save-incremental-fsync" default:"yes"`
	AOFUseRDBPreamble                 YesNo  `name:"aof-use-rdb-preamble" default:"yes"`
	AOFTimestampEnabled               YesNo  `name:"aof-timestamp-enabled" default:"no" tell:"ignored; the journal cannot be cut back to a point in time"`
	AOFDisableAutoGC                  YesNo  `name:"aof-disable-auto-gc" default:"no" conf:"unlisted"`
	ReplicaIgnoreDiskWriteErrors      YesNo  `name:"replica-ignore-disk-write-errors" default:"no"`
	AOFRewriteCPUs                    string `name:"aof_rewrite_cpulist" default:"" conf:"immutable" tell:"ignored; to pin the node to CPUs, use taskset or CPUAffinity= of systemd"`
	BGSaveCPUs                        string `name:"bgsave_cpulist" default:"" conf:"immutable" tell:"ignored; to pin the node to CPUs, use taskset or CPUAffinity= of systemd"`
	RDBKeySaveDelay                   int    `name:"rdb-key-save-delay" default:"0" range:"-2147483648 2147483647" conf:"unlisted"`
	KeyLoadDelay                      int    `name:"key-load-delay" default:"0" range:"-2147483648 2147483647" conf:"unlisted"`
	LoadingProcessEventsIntervalBytes int    `name:"loading-process-events-interval-bytes" default:"2097152" range:"1024 2147483647" conf:"unlisted"`
}

// RedisReplication holds Redis's replication settings.
type RedisReplication struct {
	ReplDisableTCPNodelay        YesNo  `name:"repl-disable-tcp-nodelay" default:"no"`
	ReplDisklessSync             YesNo  `name:"repl-diskless-sync" default:"yes"`
	ClusterReplicaNoFailover     YesNo  `name:"cluster-replica-no-failover" older:"cluster-slave-no-failover" default:"no" tell:"ignored; any in-sync replica may become a primary"`
	ReplicaLazyFlush             YesNo  `name:"replica-lazy-flush" older:"slave-lazy-flush" default:"no"`
	ReplicaServeStaleData        YesNo  `name:"replica-serve-stale-data" older:"slave-serve-stale-data" default:"yes"`
	ReplicaReadOnly              YesNo  `name:"replica-read-only" older:"slave-read-only" default:"yes"`
	ReplicaIgnoreMaxMemory       YesNo  `name:"replica-ignore-maxmemory" older:"slave-ignore-maxmemory" default:"yes"`
	ClusterAllowReplicaMigration YesNo  `name:"cluster-allow-replica-migration" default:"yes"`
	ReplicaAnnounced             YesNo  `name:"replica-announced" default:"yes" tell:"ignored; clients may be sent to any node"`
	ReplicaAnnounceIP            string `name:"replica-announce-ip" older:"slave-announce-ip" default:"" instead:"cluster-announce-ip" tell:"ignored; to advertise that address, set cluster-announce-ip"`
	MasterUser                   string `name:"masteruser" default:""`
	MasterAuth                   string `name:"masterauth" default:"" conf:"secret" instead:"cluster-secret"`
	ReplDisklessLoad             string `name:"repl-diskless-load" default:"disabled" enum:"disabled,on-empty-db,swapdb"`
	PropagationErrorBehavior     string `name:"propagation-error-behavior" default:"ignore" enum:"ignore,panic,panic-on-replicas"`
	ClusterReplicaValidityFactor int    `name:"cluster-replica-validity-factor" older:"cluster-slave-validity-factor" default:"10" range:"0 2147483647"`
	ReplicaPriority              int    `name:"replica-priority" older:"slave-priority" default:"100" range:"0 2147483647" tell:"ignored; any in-sync replica may become a primary"`
	ReplDisklessSyncDelay        int    `name:"repl-diskless-sync-delay" default:"5" range:"0 2147483647"`
	ReplicaAnnouncePort          int    `name:"replica-announce-port" older:"slave-announce-port" default:"0" range:"0 65535" instead:"cluster-announce-port" tell:"ignored; to advertise that port, set cluster-announce-port"`
	ReplTimeout                  int    `name:"repl-timeout" default:"60" range:"1 2147483647"`
	ReplPingReplicaPeriod        int    `name:"repl-ping-replica-period" older:"repl-ping-slave-period" default:"10" range:"1 2147483647"`
	MinReplicasMaxLag            int    `name:"min-replicas-max-lag" older:"min-slaves-max-lag" default:"10" range:"0 2147483647" instead:"min-replicas-to-write"`
	ReplDisklessSyncMaxReplicas  int    `name:"repl-diskless-sync-max-replicas" default:"0" range:"0 2147483647"`
	ReplBacklogSize              Size   `name:"repl-backlog-size" default:"1mb" range:"1 9223372036854775807" instead:"replica-buffer"`
	ReplBacklogTTL               int    `name:"repl-backlog-ttl" default:"3600"`
	ClusterMigrationBarrier      int    `name:"cluster-migration-barrier" default:"1" range:"0 2147483647" instead:"replicas"`
}

// RedisCluster holds Redis Cluster's settings.
type RedisCluster struct {
	ClusterRequireFullCoverage      YesNo  `name:"cluster-require-full-coverage" default:"yes" like:"no" tell:"ignored; the other slots are still served while some are down"`
	ClusterEnabled                  YesNo  `name:"cluster-enabled" default:"yes" conf:"immutable,fixed"`
	ClusterAllowReadsWhenDown       YesNo  `name:"cluster-allow-reads-when-down" default:"no" tell:"ignored; a node without a quorum serves no reads"`
	ClusterAllowPubsubshardWhenDown YesNo  `name:"cluster-allow-pubsubshard-when-down" default:"yes"`
	ClusterConfigFile               string `name:"cluster-config-file" default:"nodes.conf" conf:"immutable" instead:"dir"`
	ClusterAnnounceHumanNodename    string `name:"cluster-announce-human-nodename" default:""`
	ClusterPort                     int    `name:"cluster-port" default:"0" range:"0 65535" conf:"immutable" tell:"ignored; the cluster bus uses the client port + 10000"`
	ClusterAnnounceBusPort          int    `name:"cluster-announce-bus-port" default:"0" range:"0 65535" tell:"ignored; other nodes connect to the advertised client port + 10000"`
	ClusterNodeTimeout              int    `name:"cluster-node-timeout" default:"15000" instead:"node-timeout"`
	ClusterPingInterval             int    `name:"cluster-ping-interval" default:"0" conf:"unlisted"`
	ClusterLinkSendbufLimit         Size   `name:"cluster-link-sendbuf-limit" default:"0"`
}

// RedisTLS holds the TLS settings for which Go offers no choice.
type RedisTLS struct {
	TLSSessionCacheSize    int    `name:"tls-session-cache-size" default:"20480" range:"0 2147483647"`
	TLSPreferServerCiphers YesNo  `name:"tls-prefer-server-ciphers" default:"no"`
	TLSDHParamsFile        string `name:"tls-dh-params-file" default:""`
	TLSCiphersuites        string `name:"tls-ciphersuites" default:"" tell:"not enforced; TLS 1.3 always allows AES-128-GCM, AES-256-GCM and ChaCha20-Poly1305"`
}

// RedisCommands holds the settings of unsupported Redis commands.
type RedisCommands struct {
	SanitizeDumpPayload string `name:"sanitize-dump-payload" default:"no" enum:"no,yes,clients"`
	EnableModuleCommand string `name:"enable-module-command" default:"no" enum:"no,yes,local" conf:"immutable" tell:"ignored; modules cannot be loaded"`
}

// RedisMemory holds Redis's memory management settings.
type RedisMemory struct {
	ActiveRehashing            YesNo `name:"activerehashing" default:"yes"`
	DynamicHZ                  YesNo `name:"dynamic-hz" default:"yes"`
	LazyfreeLazyEviction       YesNo `name:"lazyfree-lazy-eviction" default:"no"`
	LazyfreeLazyExpire         YesNo `name:"lazyfree-lazy-expire" default:"no"`
	LazyfreeLazyServerDel      YesNo `name:"lazyfree-lazy-server-del" default:"no"`
	LazyfreeLazyUserDel        YesNo `name:"lazyfree-lazy-user-del" default:"no"`
	LazyfreeLazyUserFlush      YesNo `name:"lazyfree-lazy-user-flush" default:"no"`
	JemallocBGThread           YesNo `name:"jemalloc-bg-thread" default:"yes"`
	ActiveDefrag               YesNo `name:"activedefrag" default:"no"`
	ActiveDefragCycleMin       int   `name:"active-defrag-cycle-min" default:"1" range:"1 99"`
	ActiveDefragCycleMax       int   `name:"active-defrag-cycle-max" default:"25" range:"1 99"`
	ActiveDefragThresholdLower int   `name:"active-defrag-threshold-lower" default:"10" range:"0 1000"`
	ActiveDefragThresholdUpper int   `name:"active-defrag-threshold-upper" default:"100" range:"0 1000"`
	MaxMemoryTenacity          int   `name:"maxmemory-eviction-tenacity" default:"10" range:"0 100"`
	ListDepth                  int   `name:"list-compress-depth" default:"0" range:"0 2147483647" tell:"ignored; lists are not compressed, so they may need more memory than in Redis"`
	ActiveExpireEffort         int   `name:"active-expire-effort" default:"1" range:"1 10"`
	Hz                         int   `name:"hz" group:"process" default:"10" range:"1 500" conf:"clamp" help:"Ignored; accepted for compatibility with Redis."`
	ActiveDefragMaxScanFields  int   `name:"active-defrag-max-scan-fields" default:"1000" range:"1 9223372036854775807"`
	ActiveDefragIgnoreBytes    Size  `name:"active-defrag-ignore-bytes" default:"100mb" range:"1 9223372036854775807"`
}

// RedisProcess holds Redis's process and operating system settings.
type RedisProcess struct {
	Daemonize            YesNo  `name:"daemonize" default:"no" conf:"immutable" tell:"this node stays in the foreground; use systemd or nohup to run it in the background"`
	IOThreadsDoReads     YesNo  `name:"io-threads-do-reads" default:"no" conf:"immutable"`
	AlwaysShowLogo       YesNo  `name:"always-show-logo" default:"no" conf:"immutable"`
	SetProcTitle         YesNo  `name:"set-proc-title" default:"yes" conf:"immutable"`
	SyslogEnabled        YesNo  `name:"syslog-enabled" default:"no" conf:"immutable" tell:"ignored; the node logs only to standard error or logfile"`
	CrashLogEnabled      YesNo  `name:"crash-log-enabled" default:"yes"`
	CrashMemcheckEnabled YesNo  `name:"crash-memcheck-enabled" default:"yes"`
	UseExitOnPanic       YesNo  `name:"use-exit-on-panic" default:"no" conf:"unlisted"`
	DisableTHP           YesNo  `name:"disable-thp" default:"yes" conf:"immutable"`
	SyslogIdent          string `name:"syslog-ident" default:"redis" conf:"immutable"`
	ServerCPUs           string `name:"server_cpulist" default:"" conf:"immutable" tell:"ignored; to pin the node to CPUs, use taskset or CPUAffinity= of systemd"`
	BioCPUs              string `name:"bio_cpulist" default:"" conf:"immutable" tell:"ignored; to pin the node to CPUs, use taskset or CPUAffinity= of systemd"`
	IgnoreWarnings       string `name:"ignore-warnings" default:""`
	ProcTitleTemplate    string `name:"proc-title-template" default:"{title} {listen-addr} {server-mode}"`
	BindSourceAddr       string `name:"bind-source-addr" default:"" tell:"ignored; the operating system chooses the source address of outgoing connections"`
	LocaleCollate        string `name:"locale-collate" default:"" tell:"ignored; SORT ALPHA and scripts compare bytes"`
	SyslogFacility       string `name:"syslog-facility" default:"local0" enum:"user,local0,local1,local2,local3,local4,local5,local6,local7" conf:"immutable"`
	OOMScoreAdj          string `name:"oom-score-adj" default:"no" enum:"no,yes,relative,absolute" tell:"ignored; use OOMScoreAdjust= of systemd, or choom"`
	ShutdownOnSIGINT     string `name:"shutdown-on-sigint" default:"default" shape:"^(default|save|nosave|now|force)( (save|nosave|now|force))*$" conf:"words" instead:"shutdown-timeout" tell:"ignored; the signal always begins the same graceful shutdown"`
	ShutdownOnSIGTERM    string `name:"shutdown-on-sigterm" default:"default" shape:"^(default|save|nosave|now|force)( (save|nosave|now|force))*$" conf:"words" instead:"shutdown-timeout" tell:"ignored; the signal always begins the same graceful shutdown"`
	Databases            int    `name:"databases" default:"16" range:"1 2147483647" conf:"immutable,fixed"`
	IOThreads            int    `name:"io-threads" default:"1" range:"1 128" conf:"immutable" instead:"threads"`
	TCPBacklog           int    `name:"tcp-backlog" group:"clients" default:"511" range:"0 2147483647" conf:"immutable" help:"Ignored; accepted for compatibility with Redis."`
	WatchdogPeriod       int    `name:"watchdog-period" default:"0" range:"0 2147483647" conf:"unlisted"`
	SocketMarkID         int    `name:"socket-mark-id" default:"0" range:"0 4294967295" conf:"immutable" tell:"ignored; sockets get no mark, so firewall and routing rules that match it do not apply"`
	OOMScoreAdjValues    string `name:"oom-score-adj-values" default:"0 200 800" shape:"^(-?[0-9]{1,4}( |$)){3}$" conf:"words"`
}
