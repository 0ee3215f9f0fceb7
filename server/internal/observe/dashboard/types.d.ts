// Only the type checker reads this file.

type Nested<T> = T | Nested<T>[];

// What the node answers below api/.

interface MissingNode { node: string; error: string }
interface View { missing: MissingNode[] }

interface Member {
  id: string; addr: string; state: string; leader: boolean; zone: string; weight: number;
  primary_slots: number; replica_slots: number; keys: number; memory_bytes: number; ops_per_sec: number;
  disk?: string; open?: boolean; version?: string; uptime_s?: number; drained?: boolean; degraded?: boolean;
  journal?: { state: string; percent?: number; problem?: string };
}

interface Progress { bytes_done: number; bytes: number; text: string }
interface Operation extends Progress { kind: string; node?: string; name: string }

interface Cluster {
  epoch: number; unknown_since?: number; replicas: number; nodes: Member[];
  health: { state: "healthy" | "degraded" | "down"; reason: string };
  problems?: { kind: string; text: string; action: string }[];
  operations?: Operation[];
  slots: { assigned: number; unserved: number; under_replicated: number; migrating: number };
}

interface Rebalance {
  state: "none" | "running" | "done" | "cancelled"; id: number;
  slots: number; slots_done: number; bytes: number; bytes_done: number; began_ms: number; elapsed_ms: number; progress?: Progress;
}

interface Status { self: string; now_ms: number; password: boolean; users: boolean; user?: string; certificate_user?: string; cluster: Cluster; rebalance: Rebalance }

interface Share { slots: number; total_bytes: number }
interface Plan { id: number; slots: number; bytes: number; nodes: { addr: string; before: Share; after: Share }[] }

// A sample observed by another node has only the required fields and slots, and one from an older node lacks some others.
interface Sample {
  time_ms: number; ops: number; keys: number; memory_used: number;
  memory_buffers?: number; memory_waits?: number; evicted_clients?: number; compression_saved?: number;
  cpu?: number; memory_resident?: number; net_in?: number; net_out?: number; disk_free?: number; p50_us?: number; p99_us?: number;
  clients?: number; slots?: number; evicted?: number; refused?: number;
  hits?: number; misses?: number; expired?: number; errors?: number; repl_lag_bytes?: number; stall_us?: number;
}

interface NodeSamples { node: string; samples: Sample[] }
interface NodeResources extends NodeSamples { id: string; memory_limit: number }
interface Timeline { step_s: number; nodes: NodeSamples[] }
interface Resources extends View, Timeline { nodes: NodeResources[]; observed?: NodeSamples[] }

interface SlotRange { first: number; last: number; primary: number; replicas: number[]; lagging: number[] }
interface Slots extends View { epoch: number; nodes: string[]; ranges: SlotRange[] }
interface SlotLoad extends View { slots: [slot: number, keys: number, bytes: number, ops: number][] }

interface KeyInfo extends View {
  key: string; db: number; slot: number; exists: boolean; type: string; encoding: string; ttl_ms: number; bytes: number; length: number;
  primary: string; replicas: string[]; preview: string; preview_cut: boolean; preview_hidden?: boolean;
}

interface BigKey { key: string; cut: boolean; db: number; type: string; bytes: number; length: number; slot: number; node: string }
interface ClusterEvent { time_ms: number; kind: string; node: string; text: string }
interface CommandStats { name: string; calls: number; usec: number; failed: number }
interface HotKey { key: string; cut: boolean; length: number; slot: number; db: number; node: string; ops_per_sec: number }
interface Advice { severity: string; kind: string; node: string; title: string; figures: string[]; action: string }
interface ForecastPoint { factor: number; memory_bytes: number; hit_rate: number; at_least: boolean }
interface Forecast { status: string; text?: string; window_s?: number; points: ForecastPoint[] }
interface SlowEntry { id: number; time_ms: number; micros: number; args: string[]; client_addr: string; client_name: string; node: string }
interface ClientInfo { id: number; node: string; addr: string; name: string; lib: string; age_s: number; idle_s: number; last_command: string }
interface LogLine { time_us: number; node: string; level: string; message: string; attrs: [string, string][] }

interface Answers {
  status: Status;
  now: Resources;
  history: Resources;
  slots: Slots;
  slotload: SlotLoad;
  events: View & { events: ClusterEvent[] };
  commands: View & { commands: CommandStats[] };
  key: KeyInfo;
  bigkeys: View & { state: "none" | "running" | "done"; scanned: number; total: number; started_ms: number; keys: BigKey[] };
  hotkeys: View & { keys: HotKey[] };
  advice: View & { advice: Advice[]; forecast?: Forecast };
  slowlog: View & { entries: SlowEntry[] };
  clients: View & { total: number; clients: ClientInfo[] };
  logs: View & { lines: LogLine[] };
}
